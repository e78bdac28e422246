// How steps, bodies and links look on the canvas.

import { BaseEdge, type Edge, EdgeLabelRenderer, type EdgeProps, Handle, type Node, type NodeProps, Position } from "@xyflow/react";
import { createContext, type ReactNode, useContext } from "react";
import { t } from "../i18n";
import { visible } from "../ui/Value";
import { type Body, branchesOf, type Link, type Step } from "../workflow/graph";
import { at, textOf } from "../workflow/value";
import type { Route } from "./layout";

export interface Look {
  tone?: string;
  note?: ReactNode;
}

export interface Behaviour {
  selected: string;
  onSelect(key: string): void;
  lookOf?(step: Step): Look;
  lookOfLink?(link: Link): Look;
  /** Asks for a new step at a place. Without it, the canvas only shows. */
  onAdd?(place: Body | Link): void;
}

export const Context = createContext<Behaviour & { folded?: Set<string>; fold?(key: string): void }>({ selected: "", onSelect() {} });

/** The ports that have a handle. Links from others begin at the first one. */
export const handlesOf = (step: Step) =>
  step.body.isGraph && !step.bodies.length && branchesOf(step).length ? [...new Set(branchesOf(step))] : ["ok"];

function hintOf({ type, fields }: Step): string {
  const { name, kind, test, items, workflow, signal } = fields;
  return visible(
    [
      type,
      "when" in fields && `when ${textOf(fields.when)}`,
      textOf(name ?? kind ?? test ?? items ?? workflow ?? signal ?? fields.for ?? at(fields, ["with", "url"])),
    ]
      .filter(Boolean)
      .join(" · "),
    80,
  );
}

function StepShape({ data: { step } }: NodeProps<Node<{ step: Step }>>) {
  const { selected, onSelect, lookOf, onAdd, folded, fold } = useContext(Context);
  const [look, ports, isOpen] = [lookOf?.(step), handlesOf(step), !folded?.has(step.key)];
  return (
    <div className={`step ${look?.tone ?? ""}`} data-key={step.key}>
      <Handle type="target" position={Position.Top} isConnectable={!!onAdd} />
      <button type="button" className="title" aria-pressed={selected === step.key} onClick={() => onSelect(step.key)}>
        <strong>{visible(step.id)}</strong> <small>{look?.note ?? hintOf(step)}</small>
      </button>
      {step.bodies.length > 0 && (
        <button
          type="button"
          className="round"
          aria-label={t("Nodes in {0}", step.id)}
          aria-expanded={isOpen}
          onClick={() => fold?.(step.key)}
        >
          {isOpen ? "▾" : "▸"}
        </button>
      )}
      {ports.map((port, index) => (
        <Handle
          key={port}
          id={port}
          title={port}
          type="source"
          position={Position.Bottom}
          isConnectable={!!onAdd}
          style={{ left: `${(100 * (index + 1)) / (ports.length + 1)}%` }}
        />
      ))}
    </div>
  );
}

export const nameOf = (body: Body) => `${body.owner?.id ?? t("the workflow")} ${body.label}`.trim();

function BodyShape({ data: { body } }: NodeProps<Node<{ body: Body }>>) {
  const { onAdd } = useContext(Context);
  if (!onAdd && !body.owner && !body.label) return null;
  return (
    <div className="body" data-key={body.key}>
      <small>{visible(body.label)}</small>
      {onAdd && (
        <button type="button" className="round" aria-label={t("Add to {0}", nameOf(body))} onClick={() => onAdd(body)}>
          +
        </button>
      )}
    </div>
  );
}

const HANDLE_RADIUS = 5;

/** A path that is straight within rows and bends between them, and the middle of its first bend. */
function curveOf({ sourceX, sourceY, targetX, targetY }: Omit<EdgeProps, "data">, route?: Route): [string, number, number] {
  const rows = route?.map(({ x, top, bottom }) => ({ x: x + targetX, top: top + targetY, bottom: Math.min(bottom, 0) + targetY }));
  const [first = { bottom: sourceY }, second = { x: targetX, top: targetY, bottom: targetY }, ...others] = rows ?? [];
  let [path, x, y] = [`M${sourceX} ${sourceY}V${first.bottom}`, sourceX, first.bottom];
  for (const row of [second, ...others]) {
    path += `C${x} ${row.top - 12} ${row.x} ${y + 12} ${row.x} ${row.top}V${row.bottom}`;
    [x, y] = [row.x, row.bottom];
  }
  return [path, (sourceX + second.x) / 2, (first.bottom + second.top) / 2];
}

function LinkShape({ data, ...ends }: EdgeProps<Edge<{ link: Link; route?: Route }>>) {
  const { onAdd, lookOfLink } = useContext(Context);
  if (!data) return null;
  const { link } = data;
  const { sourceX, sourceY, targetX, targetY } = ends;
  const isJump = !link.from.body.isGraph && link.path;
  const around = `M${sourceX} ${sourceY}v10h100V${targetY - 10}H${targetX}v10`;
  const [path, x, y] = isJump
    ? [around, sourceX + 100, sourceY + 20]
    : curveOf({ ...ends, sourceY: sourceY - HANDLE_RADIUS, targetY: targetY + HANDLE_RADIUS }, data.route);
  const look = lookOfLink?.(link);
  const label = link.port === "ok" ? look?.note : link.port;
  return (
    <>
      <BaseEdge path={path} className={look?.tone} interactionWidth={0} />
      <EdgeLabelRenderer>
        <div className="link" style={{ transform: `translate(-50%, -50%) translate(${x}px, ${y}px)` }}>
          {label && <small>{label}</small>}
          {onAdd && !isJump && (
            <button
              type="button"
              className="round"
              aria-label={t("Add between {0} and {1}", link.from.id, link.to.id)}
              onClick={() => onAdd(link)}
            >
              +
            </button>
          )}
        </div>
      </EdgeLabelRenderer>
    </>
  );
}

export const nodeTypes = { step: StepShape, body: BodyShape };
export const edgeTypes = { link: LinkShape };
