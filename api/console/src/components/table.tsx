// The table of all pages. Where its columns do not fit, each row becomes a card with labelled cells.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

/** A table is readable with this many pixels for each column, and some more for the first. */
const columnWidth = 80;
const firstColumnExtra = 120;

interface Props {
  class?: string;
  "aria-label"?: string;
  /** A `thead` with one row, and a `tbody`. */
  children: ComponentChildren;
}

/** The layout depends on the room of the table, not of the window, so it also fits panels and cards. */
export function Table({ children, ...attributes }: Props) {
  const frame = useRef<HTMLDivElement>(null);
  const [stacked, setStacked] = useState(false);
  // Cards fit any width, so the width at which the columns overflowed must be remembered.
  const overflowWidth = useRef(0);

  function chooseLayout() {
    const table = frame.current?.querySelector("table");
    const room = frame.current?.clientWidth;
    if (!table || !room) return;
    if (table.offsetWidth > room + 1) overflowWidth.current = table.offsetWidth;
    const readableWidth = firstColumnExtra + columnWidth * headings(table).length;
    setStacked(room < Math.max(readableWidth, overflowWidth.current));
  }

  useLayoutEffect(() => {
    const table = frame.current?.querySelector("table");
    if (table) labelCells(table);
    chooseLayout();
  });
  useLayoutEffect(() => {
    const observer = new ResizeObserver(chooseLayout);
    if (frame.current) observer.observe(frame.current);
    return () => observer.disconnect();
  }, []);

  return (
    <div ref={frame} class={stacked ? "table stacked" : "table"}>
      <table {...attributes}>{children}</table>
    </div>
  );
}

function headings(table: HTMLTableElement): HTMLTableCellElement[] {
  return [...(table.tHead?.rows[0]?.cells ?? [])];
}

/** Copies the headings to their cells, where the style sheet can show them. */
function labelCells(table: HTMLTableElement) {
  const labels = headings(table).map((heading) => (heading.querySelector(".unseen") ? "" : heading.textContent));
  for (const cell of table.querySelectorAll<HTMLTableCellElement>("tbody td")) {
    cell.dataset.label = labels[cell.cellIndex] ?? "";
  }
}
