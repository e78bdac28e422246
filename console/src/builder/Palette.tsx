import { type Ref, useState } from "react";
import { DRAGGED } from "../canvas/Canvas";
import { t } from "../i18n";
import type { Language } from "./schema";

interface Props {
  language: Language;
  /** Where the next node goes. */
  label: string;
  onAdd(name: string): void;
  ref: Ref<HTMLInputElement>;
}

export function Palette({ language, label, onAdd, ref }: Props) {
  const [search, setSearch] = useState("");
  const word = search.trim().toLowerCase();
  const rank = (name: string) => Number(name === word) + Number(name.startsWith(word));
  const found = language
    .palette()
    .filter((it) => `${it.name} ${it.description}`.toLowerCase().includes(word))
    .sort((a, b) => rank(b.name) - rank(a.name));
  const add = (name: string) => {
    setSearch("");
    onAdd(name);
  };
  return (
    <section className="palette" aria-label={t("Palette")}>
      <label className="field">
        {label}
        <input
          ref={ref}
          type="search"
          placeholder={`${t("Search")} ( / )`}
          value={search}
          onChange={(event) => setSearch(event.target.value)}
          onKeyDown={(event) => event.key === "Enter" && word && found[0] && add(found[0].name)}
        />
      </label>
      <div>
        {found.map(({ name, description }) => (
          <button
            type="button"
            key={name}
            draggable
            onDragStart={(event) => event.dataTransfer.setData(DRAGGED, name)}
            onClick={() => add(name)}
          >
            <strong>{name}</strong> <small lang="en">{description}</small>
          </button>
        ))}
      </div>
    </section>
  );
}
