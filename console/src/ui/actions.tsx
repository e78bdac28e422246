// Buttons and dialogs that change something, and show why that has failed.

import { type ReactNode, useId, useLayoutEffect, useRef, useState } from "react";
import { useAction } from "../api/client";
import { t } from "../i18n";
import { Problem } from "./parts";

export type Values = Record<string, string>;

export const valuesOf = (form: HTMLFormElement) => Object.fromEntries(new FormData(form)) as Values;

interface DialogProps {
  title: string;
  children?: ReactNode;
  onClose?(): void;
  /** The dialog closes when this has succeeded, unless it `stays`. */
  run?(values: Values): Promise<unknown>;
  submit?: string;
  stays?: boolean;
}

export function Dialog({ title, children, onClose, run, submit = title, stays }: DialogProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  const action = useAction(async (values: Values) => {
    await run?.(values);
    if (!stays) dialog.current?.close();
  });
  useLayoutEffect(() => dialog.current?.showModal(), []);
  return (
    <dialog ref={dialog} aria-labelledby={id} onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (!action.isPending) action.mutate(valuesOf(event.currentTarget));
        }}
      >
        <h2 id={id}>{title}</h2>
        {children}
        <Problem error={action.error} />
        <div className="row">
          {run && (
            <button type="submit" className="primary" aria-busy={action.isPending}>
              {submit}
            </button>
          )}
          <button type="button" onClick={() => dialog.current?.close()}>
            {t("Close")}
          </button>
        </div>
      </form>
    </dialog>
  );
}

interface ButtonProps {
  label: string;
  className?: string;
  disabled?: boolean;
}

/** A button that opens a dialog. */
export function Opener({ label, children, ...rest }: ButtonProps & { children(close: () => void): ReactNode }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" aria-haspopup="dialog" onClick={() => setOpen(true)} {...rest}>
        {label}
      </button>
      {isOpen && children(() => setOpen(false))}
    </>
  );
}

/** A button that asks before it acts. */
export function Ask({ run, children, ...button }: ButtonProps & Pick<DialogProps, "run" | "children">) {
  return (
    <Opener {...button}>
      {(close) => (
        <Dialog title={button.label} run={run} onClose={close}>
          {children}
        </Dialog>
      )}
    </Opener>
  );
}

/** A button that acts at once. */
export function Act({ label, run, ...rest }: ButtonProps & { run(): Promise<unknown> }) {
  const action = useAction(run);
  return (
    <>
      <button type="button" aria-busy={action.isPending} onClick={() => action.isPending || action.mutate()} {...rest}>
        {label}
      </button>
      {action.error && (
        <Dialog title={label} onClose={action.reset}>
          <Problem error={action.error} />
        </Dialog>
      )}
    </>
  );
}
