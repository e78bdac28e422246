import { useState } from "react";
import { duration, t } from "../i18n";
import { Select, STATES, State, stateName } from "../ui/parts";
import type { Graph } from "../workflow/graph";
import { type Run, readyAt, visitsOf } from "./run";

export function Timeline({ run, graph, onSelect }: { run: Run; graph: Graph; onSelect(path: string): void }) {
  const [wanted, setWanted] = useState("");
  const [shown, setShown] = useState(200);
  const start = Date.parse(run.accepted?.at ?? "");
  const end = run.ended ? Date.parse(run.ended.at) : Date.now();
  const all = [...graph.steps.values()].flatMap((step) => visitsOf(run, step).map((visit) => ({ step, visit })));
  const rows = all.filter(({ visit }) => !wanted || visit.state === wanted).sort((a, b) => a.visit.from - b.visit.from);
  const share = (ms: number) => `${(100 * ms) / Math.max(1, end - start)}%`;
  const span = (from: number, until = end) => ({ left: share(from - start), width: share(until - from) });
  const states = [...new Set(["", wanted, ...all.map((it) => it.visit.state)])];
  return (
    <section className="panel" aria-label={t("Timeline")}>
      <div className="row filters spread">
        <Select
          label={t("State")}
          options={states.map((it) => [it, it ? stateName(it) : t("All")])}
          onChange={(event) => setWanted(event.target.value)}
        />
        <small>{t("Hatched: waiting. Solid: on a worker. The whole width is {0}.", duration(end - start))}</small>
      </div>
      <div>
        {rows.slice(0, shown).map(({ step, visit }) => {
          const ready = readyAt(run, step, visit);
          const worked = visit.attempts.reduce((sum, it) => sum + (it.until ?? end) - it.from, 0);
          const whole = (visit.until ?? end) - ready;
          return (
            <button type="button" className="lane" key={visit.path} onClick={() => onSelect(visit.path)}>
              <span>{visit.path}</span>
              <State of={visit.state} />
              <span className="track">
                <i className={step.bodies.length ? "around" : "waits"} style={span(ready, visit.until)} />
                {visit.attempts.map((it) => (
                  <i key={it.from} className={it.error ? "bad" : STATES[visit.state]?.[0]} style={span(it.from, it.until)} />
                ))}
              </span>
              <small>
                {visit.attempts.length ? t("waited {0}, worked {1}", duration(whole - worked), duration(worked)) : duration(whole)}
              </small>
            </button>
          );
        })}
      </div>
      {rows.length > shown && (
        <button type="button" onClick={() => setShown(2 * shown)}>
          {t("Show more")}
        </button>
      )}
    </section>
  );
}
