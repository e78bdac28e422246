// The graph on a surface that pans and zooms. Only what is near the viewport exists in the page.

import {
  type Connection,
  type Edge,
  type Node,
  Position,
  ReactFlow,
  ReactFlowProvider,
  useReactFlow,
  useReactFlowStoreApi,
  useViewportStore,
} from "@xyflow/react";
import { useEffect, useEffectEvent, useMemo, useRef, useState } from "react";
import "@xyflow/react/dist/base.css";
import { t } from "../i18n";
import { type Body, type Graph, lineageOf, type Step } from "../workflow/graph";
import "./canvas.css";
import { type Box, layOut, STEP } from "./layout";
import { type Behaviour, Context, edgeTypes, handlesOf, nodeTypes } from "./shapes";

interface Props extends Behaviour {
  graph: Graph;
  canConnect?(from: Step, to: Step): boolean;
  onConnect?(from: Step, port: string, to: Step): void;
  onDrop?(place: Step | Body, type: string): void;
  onRemove?(step: Step): void;
}

export const DRAGGED = "application/x-novaflow-node";
/** The viewport is rounded up to tiles of this size, so that most frames change nothing. */
const TILE = 200;
/** Graphs up to this size are always complete in the page, where screen readers find them. */
const SMALL = 100;
const [MAX_LINKS, MIN_ZOOM] = [400, 0.4];

function shapesOf(boxes: Map<Step | Body, Box>) {
  const [nodes, edges] = [[] as (Node & Box)[], [] as Edge[]];
  for (const [it, box] of boxes) {
    const { x, y, width, height } = box;
    const zIndex = 3 * lineageOf("steps" in it ? it.owner : it.body.owner).length;
    const shared = { ...box, id: it.key, position: { x, y }, measured: { width, height } };
    if ("steps" in it) {
      nodes.push({ ...shared, type: "body", data: { body: it }, zIndex, handles: [] });
      for (const [index, link] of it.links.entries()) {
        const sourceHandle = handlesOf(link.from).find((port) => port === link.port);
        edges.push({
          id: `${it.key} ${index}`,
          type: "link",
          source: link.from.key,
          sourceHandle,
          target: link.to.key,
          data: { link, route: boxes.get(link.to)?.routes?.get(link) },
          zIndex: zIndex + 1,
          ariaLabel: `${link.from.id} → ${link.to.id}`,
        });
      }
    } else {
      const out = handlesOf(it).map((id, index, all) => ({
        id,
        type: "source" as const,
        position: Position.Bottom,
        x: (width * (index + 1)) / (all.length + 1),
        y: height,
      }));
      nodes.push({
        ...shared,
        type: "step",
        data: { step: it },
        zIndex: zIndex + 2,
        handles: [{ type: "target", position: Position.Top, x: width / 2, y: 0 }, ...out],
      });
    }
  }
  return { nodes, edges };
}

function within(all: ReturnType<typeof shapesOf>, tiles: string) {
  if (all.nodes.length <= SMALL) return all;
  const [left = 0, top = 0, right = 0, bottom = 0] = tiles.split(" ").map((tile) => Number(tile) * TILE);
  const near = all.nodes.filter(({ x, y, width, height }) => x < right + TILE && y < bottom + TILE && x + width > left && y + height > top);
  const ids = new Set(near.map((node) => node.id));
  const ends = (edge: Edge) => Number(ids.has(edge.source)) + Number(ids.has(edge.target));
  const edges = all.edges
    .filter(ends)
    .sort((a, b) => ends(b) - ends(a))
    .slice(0, MAX_LINKS);
  for (const edge of edges) ids.add(edge.source).add(edge.target);
  return { nodes: all.nodes.filter((node) => ids.has(node.id)), edges };
}

const keyAt = (target: EventTarget) => (target as Element).closest<HTMLElement>("[data-key]")?.dataset.key ?? "";

function Surface({ graph, canConnect, onConnect, onDrop, onRemove, selected, onSelect, lookOf, lookOfLink, onAdd }: Props) {
  const flow = useReactFlow();
  const store = useReactFlowStoreApi().viewportStore;
  const [folded, setFolded] = useState(new Set<string>());
  const wasMoved = useRef(false);
  const boxes = useMemo(() => layOut(graph, folded), [graph, folded]);
  const all = useMemo(() => shapesOf(boxes), [boxes]);
  const tiles = useViewportStore(({ transform: [x, y, zoom], width, height }) =>
    [-x, -y, width - x, height - y].map((at) => Math.floor(at / zoom / TILE)).join(" "),
  );
  const shown = useMemo(() => within(all, tiles), [all, tiles]);
  const size = useViewportStore((state) => flow.viewportInitialized && state.width * state.height);
  const behaviour = useMemo(() => {
    const fold = (key: string) => setFolded(new Set(folded.has(key) ? [...folded].filter((it) => it !== key) : [...folded, key]));
    return { selected, onSelect, lookOf, lookOfLink, onAdd, folded, fold };
  }, [selected, onSelect, lookOf, lookOfLink, onAdd, folded]);

  function fit(smallest: number) {
    const { width, height } = store.getState();
    const roots = graph.roots.flatMap((root) => boxes.get(root) ?? []);
    const wanted = Math.min(1, ...roots.flatMap((box) => [(width - 16) / Math.abs(2 * box.x), (height - 64) / box.height]));
    void flow.setViewport({ x: width / 2, y: 48, zoom: Math.max(smallest, wanted) });
  }

  function reveal(key: string) {
    const {
      width,
      height,
      transform: [left, top, zoom],
    } = store.getState();
    const box = all.nodes.find((node) => node.id === key);
    if (!box) return;
    const [x, y] = [box.x + STEP.width / 2, box.y + STEP.height / 2];
    const isOutside = (at: number, length: number) => at < 30 || at > length - 30;
    if (isOutside(x * zoom + left, width) || isOutside(y * zoom + top, height)) void flow.setCenter(x, y, { zoom });
  }

  const follow = useEffectEvent((key: string) => (key ? reveal(key) : wasMoved.current || fit(0.7)));
  useEffect(() => void (size && boxes && follow("")), [size, boxes]);
  useEffect(() => void (size && selected && follow(selected)), [size, selected]);

  function onKeyDown(event: React.KeyboardEvent) {
    const [step, section] = [graph.steps.get(keyAt(event.target)), event.currentTarget];
    const distance = { ArrowDown: 1, ArrowRight: 1, ArrowUp: -1, ArrowLeft: -1 }[event.key];
    if (step && ["Delete", "Backspace"].includes(event.key)) onRemove?.(step);
    const keys = all.nodes.flatMap((node) => (node.type === "step" ? node.id : []));
    const next = step && distance && keys[keys.indexOf(step.key) + distance];
    if (!next) return;
    event.preventDefault();
    onSelect(next);
    requestAnimationFrame(() =>
      section.querySelector<HTMLElement>(`[data-key="${CSS.escape(next)}"] button`)?.focus({ preventScroll: true }),
    );
  }

  function dropped(event: React.DragEvent) {
    const place = graph.steps.get(keyAt(event.target)) ?? graph.bodies.get(keyAt(event.target)) ?? graph.roots[0];
    if (place) onDrop?.(place, event.dataTransfer.getData(DRAGGED));
  }

  function find(text: string) {
    const found = graph.steps.get(text) ?? [...graph.steps.values()].find((step) => text && step.id.includes(text));
    if (folded.size) setFolded(new Set());
    if (found) onSelect(found.key);
  }

  const between = <T,>({ source, target }: Connection | Edge, act?: (from: Step, to: Step) => T) => {
    const [from, to] = [graph.steps.get(source), graph.steps.get(target)];
    return from && to && act?.(from, to);
  };
  return (
    <section
      className={`canvas ${onAdd ? "editable" : ""}`}
      aria-label={t("Graph")}
      onKeyDown={onKeyDown}
      onFocus={(event) => event.target.matches(":focus-visible") && reveal(keyAt(event.target))}
      onDragOver={(event) => event.dataTransfer.types.includes(DRAGGED) && event.preventDefault()}
      onDrop={dropped}
    >
      <div className="row tools">
        <input type="search" aria-label={t("Find a node")} placeholder={t("Find a node")} onChange={(event) => find(event.target.value)} />
        <button type="button" aria-label={t("Zoom out")} onClick={() => flow.zoomOut()}>
          −
        </button>
        <button type="button" aria-label={t("Zoom in")} onClick={() => flow.zoomIn()}>
          +
        </button>
        <button type="button" onClick={() => fit(MIN_ZOOM)}>
          {t("Fit")}
        </button>
      </div>
      <Context value={behaviour}>
        <ReactFlow
          {...shown}
          nodeTypes={nodeTypes}
          edgeTypes={edgeTypes}
          zIndexMode="manual"
          minZoom={MIN_ZOOM}
          panOnScroll
          zoomOnDoubleClick={false}
          nodesDraggable={false}
          nodesFocusable={false}
          edgesFocusable={false}
          elementsSelectable={false}
          disableKeyboardA11y
          deleteKeyCode={null}
          panActivationKeyCode={null}
          connectionRadius={50}
          onMoveEnd={(event) => {
            wasMoved.current ||= !!event;
          }}
          onPaneClick={() => onSelect("")}
          isValidConnection={(it) => between(it, canConnect) ?? false}
          onConnect={(it) => between(it, (from, to) => onConnect?.(from, it.sourceHandle ?? "ok", to))}
        />
      </Context>
    </section>
  );
}

export const Canvas = (props: Props) => (
  <ReactFlowProvider>
    <Surface {...props} />
  </ReactFlowProvider>
);
