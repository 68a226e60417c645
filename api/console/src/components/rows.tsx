// A table that begins with few of its rows: a page with thousands would be slow.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { count } from "./parts";
import { Table } from "./table";

const first = 50;

export function Rows<T>({ head, all, more, class: look, children }: {
  head: ComponentChildren; all: T[]; class?: string;
  /** There are more rows than "all" has. */
  more?: boolean;
  children: (row: T, i: number) => ComponentChildren;
}) {
  const [shown, setShown] = useState(first);
  if (!all.length) return null;
  return (
    <>
      <Table class={look}>
        <thead><tr>{head}</tr></thead>
        <tbody>{all.slice(0, shown).map(children)}</tbody>
      </Table>
      {all.length > shown && (
        <div class="actions">
          <button type="button" onClick={() => setShown(shown * 4)}>Show more</button>
          <small>{shown.toLocaleString("en")} of {count(all.length, "row")}</small>
        </div>
      )}
      {more && <p class="hint">This list is truncated. Use <code>ecpctl</code> to see all items.</p>}
    </>
  );
}
