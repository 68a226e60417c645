// Turns the editor's text into a change set. The node parses the YAML; this file only moves lines.

/** A line of the editor's text. Numbers start at 1. */
interface Line { text: string; number: number }

export interface ChangeSet {
  yaml: string;
  /** Maps a line of the change set to its line in the editor, if it came from there. */
  source: (line?: number) => number | undefined;
}

/** Lists Kubernetes objects under "documents" and everything else under "upsert", followed by the fields in rest. */
export function changeSet(text: string, rest: Record<string, unknown>): ChangeSet {
  const all = { documents: [] as Line[][], upsert: [] as Line[][] };
  for (const item of split(text).flatMap(items)) all[isKubernetes(item) ? "documents" : "upsert"].push(item);
  const out: Partial<Line>[] = [];
  for (const [field, list] of Object.entries(all)) {
    if (list.length) out.push({ text: field + ":" }); // an empty "documents" would ask for a new translation
    for (const item of list) item.forEach((line, i) => out.push({ ...line, text: (i ? line.text && "  " : "- ") + line.text }));
  }
  for (const [name, value] of Object.entries(rest)) if (value !== undefined) out.push({ text: `${name}: ${JSON.stringify(value)}` });
  return { yaml: out.map((line) => line.text + "\n").join(""), source: (line = 0) => out[line - 1]?.number };
}

const blank = /^\s*(#.*)?$/;
const dash = /^-(\s|$)/;

/** Splits a YAML stream into its documents, without their leading comments and directives. */
function split(text: string): Line[][] {
  const documents: Line[][] = [[]];
  text.replace(/^\ufeff/, "").split(/\r?\n/).forEach((line, i) => {
    if (/^(---|\.\.\.)(\s|$)/.test(line)) {
      documents.push([]);
      line = line.slice(3);
    }
    const current = documents.at(-1)!;
    if (current.length || !blank.test(line) && !line.startsWith("%")) current.push({ text: line, number: i + 1 });
  });
  return documents.filter((lines) => lines.length);
}

/** Returns the items of a YAML list or a Kubernetes List in block style. Any other document is its own only item. */
function items(document: Line[]): Line[][] {
  const lines = listItems(document) ?? document;
  const margin = indentation(lines[0]!.text);
  const starts = (text: string) => indentation(text) === margin && dash.test(text.slice(margin));
  const inside = (text: string) => blank.test(text) || indentation(text) > margin;
  if (!starts(lines[0]!.text) || !lines.every(({ text }) => starts(text) || inside(text))) return [document];
  const found: Line[][] = [];
  for (const line of lines) {
    if (starts(line.text)) found.push([{ ...line, text: line.text.replace("-", " ") }]);
    else found.at(-1)!.push(line);
  }
  return found;
}

/** Returns the lines below "items:" in the output of "kubectl get -o yaml". */
function listItems(document: Line[]): Line[] | undefined {
  if (!document.some(({ text }) => /^kind: +["']?\w*List\b/.test(text))) return undefined;
  const key = document.findIndex(({ text }) => /^items:\s*(#.*)?$/.test(text));
  const first = document.findIndex(({ text }, i) => i > key && !blank.test(text));
  const end = document.findIndex(({ text }, i) => i > key && /^[^\s#-]/.test(text));
  return key < 0 || first < 0 || first === end ? undefined : document.slice(first, end < 0 ? undefined : end);
}

function indentation(text: string): number { return text.search(/[^ ]|$/); }

/** Only top-level keys count: Kubernetes objects can embed Envoy messages, and Envoy metadata can have any key. */
function isKubernetes(item: Line[]): boolean {
  const texts = item.map(({ text }) => text).filter((text) => !blank.test(text));
  const keys = (texts[0]?.trimStart().startsWith("{") ? flowKeys(texts.join("\n")) : blockKeys(texts)).map((key) => key.replace(/["']/g, ""));
  return !keys.includes("@type") && (keys.includes("apiVersion") || keys.includes("kind"));
}

function blockKeys(texts: string[]): string[] {
  return texts.filter((text) => indentation(text) === indentation(texts[0]!)).map((text) => text.split(":", 1)[0]!.trim());
}

function flowKeys(text: string): string[] {
  const keys: string[] = [];
  let depth = 0;
  for (const [, token, colon] of text.matchAll(/("(?:[^"\\]|\\.)*"|'[^']*'|[{}]|[^\s{}[\],:]+)(\s*:)?/g)) {
    if (token === "{") depth++;
    else if (token === "}") depth--;
    else if (colon && depth === 1) keys.push(token!);
  }
  return keys;
}
