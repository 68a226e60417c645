// A tree that is drawn from left to right, and works as an ARIA tree.
//
// The DOM focus stays on the tree itself, and aria-activedescendant names the current item. Items can
// therefore be replaced or reordered without taking the focus with them.
import { Minus, Plus } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Panel } from "./parts";

export interface Item {
  /** Unique in the tree, and the same after a refresh. */
  id: string;
  card: ComponentChildren;
  /** Classes of the item. */
  look: string;
  /** The item is on the highlighted path. */
  traced: boolean;
  /** The heading and content of the panel that the item opens. */
  title: string;
  details: () => ComponentChildren;
  children: Item[];
}

interface Place { item: Item; parent?: Item; level: number }

function placesOf(items: Item[], closed: Set<string>, parent?: Item, level = 1): Place[] {
  return items.flatMap((item) => [{ item, parent, level }, ...(closed.has(item.id) ? [] : placesOf(item.children, closed, item, level + 1))]);
}

const elementID = (item: Item) => "item-" + encodeURIComponent(item.id);

export function Graph({ label, help, columns, items }: { label: string; help: string; columns: ComponentChildren[]; items: Item[] }) {
  const [closed, setClosed] = useState(new Set<string>());
  const [activeID, setActiveID] = useState(""), [openID, setOpenID] = useState("");
  const places = placesOf(items, closed), lastIndex = useRef(0);
  // If the current item has gone, the one that took its place becomes current.
  const found = places.findIndex((p) => p.item.id === activeID);
  const index = lastIndex.current = found < 0 ? Math.min(lastIndex.current, places.length - 1) : found;
  const active = places[index]!, opened = places.find((p) => p.item.id === openID)?.item;
  useEffect(() => { if (!opened) setOpenID(""); }, [!opened]); // it must not reopen if its item returns
  const toggle = ({ id }: Item) => setClosed(new Set(closed.has(id) ? [...closed].filter((other) => other !== id) : [...closed, id]));
  const moveTo = (item?: Item) => {
    if (!item) return;
    setActiveID(item.id);
    document.getElementById(elementID(item))?.firstElementChild?.scrollIntoView({ block: "nearest" });
  };
  const onKeyDown = (e: KeyboardEvent) => {
    const { item, parent, level } = active, expanded = item.children.length > 0 && !closed.has(item.id);
    const action = ({
      "ArrowDown": () => moveTo(places[index + 1]?.item),
      "ArrowUp": () => moveTo(places[index - 1]?.item),
      "ArrowRight": () => (closed.has(item.id) ? toggle(item) : moveTo(item.children[0])),
      "ArrowLeft": () => (expanded ? toggle(item) : moveTo(parent)),
      "PageDown": () => moveTo(places.find((p, i) => i > index && p.level === level)?.item),
      "PageUp": () => moveTo(places.findLast((p, i) => i < index && p.level === level)?.item),
      "Home": () => moveTo(places[0]?.item),
      "End": () => moveTo(places.at(-1)?.item),
      "Enter": () => setOpenID(item.id),
      " ": () => setOpenID(item.id),
    } as Record<string, () => void>)[e.key];
    if (!action || e.altKey || e.ctrlKey || e.metaKey) return;
    e.preventDefault();
    action();
  };
  const draw = (item: Item) => {
    const expanded = item.children.length ? !closed.has(item.id) : undefined;
    const open = () => { setActiveID(item.id); if (getSelection()?.isCollapsed !== false) setOpenID(item.id); }; // not after selecting text
    return (
      <li key={item.id} id={elementID(item)} role="treeitem" class={item.look} aria-expanded={expanded}
        aria-selected={item === active.item} aria-current={item.traced || undefined}>
        <div class="node" onClick={open}>
          <div>{item.card}</div>
          {expanded !== undefined && (
            <span class="toggle" aria-hidden="true" onClick={(e) => { e.stopPropagation(); setActiveID(item.id); toggle(item); }}>{expanded ? <Minus /> : <Plus />}</span>
          )}
        </div>
        {expanded && <ul role="group">{item.children.map(draw)}</ul>}
      </li>
    );
  };
  return (
    <div class="graph">
      <div class="columns" aria-hidden="true">{columns.map((title) => <span>{title}</span>)}</div>
      <ul role="tree" tabIndex={0} aria-label={label} aria-describedby={help} aria-activedescendant={elementID(active.item)}
        onKeyDown={onKeyDown} onFocus={() => setActiveID(active.item.id)}>
        {items.map(draw)}
      </ul>
      {opened && <Panel title={opened.title} close={() => setOpenID("")}>{opened.details()}</Panel>}
    </div>
  );
}
