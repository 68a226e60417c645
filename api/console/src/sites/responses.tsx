// The editor of a site's fixed responses. Each has a row of controls, because its text may have several lines.
import type { Control } from "../components/form";

interface Row { path: string; status: string; text: string }

/** The form holds only texts, so the rows are stored as JSON. */
function formatResponses(rows: Row[]): string { return rows.length ? JSON.stringify(rows) : ""; }

export function parseResponses(value: string): Row[] { return value ? JSON.parse(value) : []; }

/** Converts the API's items, "PREFIX=STATUS[ TEXT]". */
export function showResponses(items: string[] = []): string {
  return formatResponses(items.map((item) => {
    const [, path = "", status = "", text = ""] = /^([^=]*)=?(\d*) ?(.*)$/s.exec(item)!;
    return { path, status, text };
  }));
}

/** Returns the API's items for the rows that are not blank. */
export function filledResponses(value: string): string[] {
  return parseResponses(value).filter((r) => r.path || r.status || r.text).map((r) => `${r.path.trim()}=${r.status.trim()}${r.text && " " + r.text}`);
}

export function Responses({ control: { id, ...about }, name, value, set }: { control: Control; name: string; value: string; set: (value: string) => void }) {
  const rows = parseResponses(value), save = (all: Row[]) => set(formatResponses(all));
  const bind = (i: number, part: keyof Row, label: string) => ({
    ...about, "name": part === "path" ? name : `${name}_${part}`, "aria-label": `${label} of response ${i + 1}`,
    "value": rows[i]![part], "spellcheck": false, "autocomplete": "off",
    "onInput": (e: Event) => save(rows.with(i, { ...rows[i]!, [part]: (e.currentTarget as HTMLInputElement).value })),
  });
  return (
    <>
      {rows.map((row, i) => (
        <div key={i} class="response">
          <input {...bind(i, "path", "Path")} placeholder="/metrics" />
          <input {...bind(i, "status", "Status")} placeholder="404" inputmode="numeric" />
          <button type="button" aria-label={`Remove response ${i + 1}`} onClick={() => save(rows.toSpliced(i, 1))}>Remove</button>
          <textarea {...bind(i, "text", "Text")} placeholder="text, or the location of a redirect (optional)" rows={Math.min(row.text.split("\n").length, 6)} />
        </div>
      ))}
      <button type="button" id={id} aria-label="Add response" onClick={() => save([...rows, { path: "", status: "", text: "" }])}>Add response</button>
    </>
  );
}
