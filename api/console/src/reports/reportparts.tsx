// What the sections of the Reports page share: reading a report, its frame and its download.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { get, path, query } from "../client/api";
import { downloadCSV, type Columns } from "../components/csv";
import { useData, type Data } from "../client/live";
import { Button, Command, Trouble, word } from "../components/parts";
import type { Period } from "./period";
import type { ReportedRestore } from "../wire";

/** What the page reports on. An empty fleet means all fleets. */
export interface Scope { tenant: string; fleet: string; period: Period }

export interface ReportPage<Row> { items: Row[]; next?: string; as_of?: string; restores?: ReportedRestore[] }

export interface Report<Row> extends Data<ReportPage<Row>> { name: string; scope: Scope }

const largestPage = 1000;

function intervalOf(name: string): string | undefined {
  return name === "availability" ? "day" : undefined;
}

function reportURL(name: string, { tenant, fleet, period }: Scope, limit: number): string {
  const midnight = "T00:00:00Z";
  return query(path("tenants", tenant, "reports", name), {
    fleet, interval: intervalOf(name), since: period.since + midnight, until: period.until + midnight, limit,
  });
}

/** Reads every page of a report. */
async function readAll<Row>(url: string, signal?: AbortSignal): Promise<ReportPage<Row>> {
  const all = await get<ReportPage<Row>>(url, signal);
  while (all.next) {
    const page = await get<ReportPage<Row>>(`${url}&cursor=${encodeURIComponent(all.next)}`, signal);
    all.items.push(...page.items);
    all.restores = [...all.restores ?? [], ...page.restores ?? []];
    all.next = page.next;
  }
  return all;
}

/** Reads the first rows of a report, or without a limit all of them. The archive's progress causes no events, so it polls. */
export function useReport<Row>(name: string, scope: Scope, limit?: number): Report<Row> {
  const read = limit ? undefined : readAll<Row>;
  const data = useData<ReportPage<Row>>(reportURL(name, scope, limit ?? largestPage), { once: true, every: 30_000, read });
  return { ...data, name, scope };
}

/** The frame of one report. The download has all of the period's rows, also if the page shows only some. */
export function ReportSection<Row>({ title, report, empty, columns, rowsOf = (page) => page.items, children }: {
  title: string; report: Report<Row>; columns: Columns<Row>;
  /** What to say if there are no rows. */
  empty: string;
  rowsOf?: (page: ReportPage<Row>) => Row[];
  children: (rows: Row[]) => ComponentChildren;
}) {
  const { name, scope, data, error } = report;
  const { tenant, fleet, period } = scope;
  const rows = data ? rowsOf(data) : [];
  const download = async () => {
    const all = await readAll<Row>(reportURL(name, scope, largestPage));
    downloadCSV(`${name}-${fleet || tenant}-${period.since}.csv`, columns, rowsOf(all));
  };
  const flags = Object.entries({ tenant: tenant === "default" ? "" : tenant, fleet, interval: intervalOf(name), ...period })
    .flatMap(([flag, value]) => (value ? [`--${flag} ${word(value)}`] : []));
  return (
    <section class="card report" aria-label={title}>
      <div class="row">
        <h2>{title}</h2>
        {rows.length > 0 && <div class="actions"><Button work={download}>Download CSV</Button></div>}
      </div>
      <Trouble error={error} />
      {!data && !error && <p class="hint">Loading…</p>}
      {data && (rows.length > 0 ? children(rows) : <p>{empty}</p>)}
      <Command text={`ecpctl reports ${name} ${flags.join(" ")}`} />
    </section>
  );
}

/** A chart's numbers. They are rendered only while they are shown. */
export function AsTable({ children }: { children: ComponentChildren }) {
  const [open, setOpen] = useState(false);
  return (
    <details open={open} onToggle={(e) => setOpen(e.currentTarget.open)}>
      <summary>Show as table</summary>
      {open && children}
    </details>
  );
}

/** Groups rows by a key, in the order of their first rows. */
export function groupBy<Row>(rows: Row[], keyOf: (row: Row) => string): Map<string, Row[]> {
  const groups = new Map<string, Row[]>();
  for (const row of rows) {
    const key = keyOf(row);
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key)!.push(row);
  }
  return groups;
}

export function sum<Row>(rows: Row[], value: (row: Row) => number): number {
  return rows.reduce((total, row) => total + value(row), 0);
}

/** Formats an average number of proxies. */
export function average(proxies: number): string {
  if (proxies > 0 && proxies < 0.05) return "< 0.1";
  return proxies.toLocaleString("en", { maximumFractionDigits: 1 });
}

/** Formats a duration in the largest unit that keeps it readable. Minutes start at two, so that 62 s is not "1 min". */
export function duration(ms: number): string {
  for (const [unit, size, least] of [["h", 3_600_000, 1], ["min", 60_000, 2], ["s", 1000, 1]] as const) {
    if (ms >= least * size) return `${(ms / size).toLocaleString("en", { maximumFractionDigits: 1 })} ${unit}`;
  }
  return ms > 0 && ms < 1 ? "< 1 ms" : `${Math.round(ms)} ms`;
}
