// The reports about changes: how long revisions took, who changed what, and what proxies rejected.
import type { ComponentChildren } from "preact";
import { BarChart } from "../components/barchart";
import { fields, type Columns } from "../components/csv";
import { describe } from "../cluster/events";
import { Badge, count } from "../components/parts";
import { shortDay, shortTime } from "./period";
import { AsTable, duration, ReportSection, useReport, type ReportPage, type Scope } from "./reportparts";
import { link } from "../client/route";
import { Rows } from "../components/rows";
import type { ReportedChange, ReportedConvergence, ReportedRejections } from "../wire";

/** The number of rows in the lists of changes and rejections. */
const newest = 10;

function Time({ at }: { at: string }) {
  return <time dateTime={at} title={at}>{shortTime(at)}</time>;
}

/** Shows two lines of a text, and all of it after a click. */
function Clamped({ children }: { children: ComponentChildren }) {
  return <details><summary><span class="reason">{children}</span></summary></details>;
}

const convergenceColumns: Columns<ReportedConvergence> = {
  ...fields<ReportedConvergence>("at", "fleet", "revision", "by", "expected", "synced", "rejected", "departed", "pending", "converged"),
  // Unmeasured times stay empty, because zeros would distort an average.
  p50_ms: (c) => (c.synced > 0 ? c.p50_ms : undefined),
  p99_ms: (c) => (c.synced > 0 ? c.p99_ms : undefined),
  max_ms: (c) => (c.converged ? c.max_ms : undefined),
  "slowest.proxy": (c) => c.slowest.map((s) => s.proxy).join(","),
  waiting: (c) => c.waiting.join(","),
  message: (c) => c.message,
};

/** Says how far a revision got. */
function outcome(c: ReportedConvergence): string {
  if (c.expected === 0) return "no proxies were measured";
  if (c.converged) return `${count(c.synced, "proxy", "proxies")} in ${duration(c.max_ms)}`;
  const reached = `reached ${c.synced.toLocaleString("en")} of ${count(c.expected, "proxy", "proxies")}`;
  return c.rejected > 0 ? `${reached}, rejected by ${c.rejected.toLocaleString("en")}` : reached;
}

export function Convergence({ scope }: { scope: Scope }) {
  const report = useReport<ReportedConvergence>("convergence", scope, 200);
  return (
    <ReportSection title="Time to converge" report={report} columns={convergenceColumns} empty="No revisions were recorded in this period.">
      {(rows) => (
        <>
          <ConvergenceSummary revisions={rows} />
          <ConvergenceChart revisions={rows.filter((c) => c.expected > 0).reverse()} namesFleet={new Set(rows.map((c) => c.fleet)).size > 1} />
          {report.data?.next && <p class="hint">These are the newest {rows.length} revisions. The download has all of them.</p>}
          <AsTable>
            <Rows all={rows} head={<><th>Time</th><th>Revision</th><th>Result</th></>}>
              {(c) => (
                <tr key={c.index + c.fleet}>
                  <td><Time at={c.at} /></td>
                  <td class="detail">{c.fleet} {c.revision} <small>{c.message}</small></td>
                  <td>{outcome(c)}</td>
                </tr>
              )}
            </Rows>
          </AsTable>
        </>
      )}
    </ReportSection>
  );
}

function ConvergenceSummary({ revisions }: { revisions: ReportedConvergence[] }) {
  const measured = revisions.filter((c) => c.expected > 0);
  const converged = measured.filter((c) => c.converged).sort((a, b) => a.max_ms - b.max_ms);
  const slowest = converged.at(-1);
  if (!slowest) return null;
  const median = converged[Math.floor(converged.length / 2)]!;
  return (
    <p>
      {converged.length} of {count(measured.length, "revision")} reached all proxies, typically in <b>{duration(median.max_ms)}</b>.
      The slowest took <b>{duration(slowest.max_ms)}</b> ({slowest.fleet} revision {slowest.revision}).
    </p>
  );
}

const timeMarks = [1, 10, 100, 1000, 10_000, 60_000, 600_000, 3_600_000, 36_000_000];

/** The axis is logarithmic, because one revision takes milliseconds, and a gradual rollout can take hours. */
function ConvergenceChart({ revisions, namesFleet }: { revisions: ReportedConvergence[]; namesFleet: boolean }) {
  if (!revisions.length) return <p>No proxies were measured for the revisions of this period.</p>;
  const longest = Math.max(1000, ...revisions.map((c) => c.max_ms));
  const top = timeMarks.find((ms) => ms >= longest) ?? longest;
  const height = (ms: number) => Math.log10(Math.max(1, ms));
  const ticks = [...timeMarks.filter((ms) => ms < top), top].map((ms): [number, string] => [height(ms), duration(ms)]);
  const bars = (when: (c: ReportedConvergence) => boolean, ms: (c: ReportedConvergence) => number) => (
    revisions.map((c) => (when(c) ? height(ms(c)) : null)));
  const layers = [
    { name: "rejected (not timed)", tone: "rejected", values: bars((c) => c.rejected > 0 && !c.converged, () => top) },
    { name: "unfinished (not timed)", tone: "unfinished", values: bars((c) => c.rejected === 0 && !c.converged, () => top) },
    { name: "all proxies", tone: "all", values: bars((c) => c.converged, (c) => c.max_ms) },
    { name: "half of them", tone: "half", values: bars((c) => c.converged && c.p50_ms < c.max_ms, (c) => c.p50_ms) },
  ];
  const describeBar = (bar: number) => {
    const c = revisions[bar]!;
    const half = c.converged ? `, half of them in ${duration(c.p50_ms)}` : "";
    return `${shortTime(c.at)}, ${c.fleet} revision ${c.revision}: ${outcome(c)}${half}`;
  };
  // Each fleet numbers its own revisions.
  const labels = revisions.map((c) => (namesFleet ? shortDay(c.at) : `rev. ${c.revision}`));
  return <BarChart title="The time from each revision's commit until proxies had it" labels={labels} layers={layers} ticks={ticks} describe={describeBar} />;
}

function describeChange(c: ReportedChange): string {
  if (c.kind === "state_restored") return "restored a backup";
  // The report lists only the first resources of a large change, so it cannot say how many more there are.
  const truncated = c.changes > c.changed.length || (c.document_changes ?? 0) > (c.documents?.length ?? 0);
  if (truncated) return `${describe(c)}: ${count(c.document_changes || c.changes, "change")}`;
  return describe({ kind: c.kind, data: { ...c.data, changed: c.changed, documents: c.documents } });
}

const changeColumns: Columns<ReportedChange> = {
  ...fields<ReportedChange>("at", "seq", "by", "fleet", "kind"),
  revision: (c) => Number(c.data.revision ?? c.data.to) || undefined,
  changes: (c) => c.changes,
  document_changes: (c) => c.document_changes ?? 0,
  what: describeChange,
};

/** Puts the restores between the changes, because revision numbers can repeat after one. */
function withRestores({ items, restores = [] }: ReportPage<ReportedChange>): ReportedChange[] {
  const rows = restores.map((restore) => ({ ...restore, kind: "state_restored", fleet: "", changes: 0, changed: [], data: {} }));
  return [...items, ...rows].sort((a, b) => b.seq - a.seq);
}

export function NewestChanges({ scope }: { scope: Scope }) {
  const report = useReport<ReportedChange>("changes", scope, newest);
  return (
    <ReportSection title="Newest changes" report={report} columns={changeColumns} rowsOf={withRestores} empty="No changes were recorded in this period.">
      {(rows) => (
        <>
          <ul class="entries">
            {rows.map((c) => (
              <li key={c.seq}>
                <Time at={c.at} />
                <div>
                  <Clamped>{!scope.fleet && c.fleet && <b>{c.fleet} </b>}{describeChange(c)}</Clamped>
                  <small>by {c.by}</small>
                </div>
              </li>
            ))}
          </ul>
          {report.data?.next && <p class="hint">The download also has the period's older changes.</p>}
        </>
      )}
    </ReportSection>
  );
}

const rejectionColumns = fields<ReportedRejections>(
  "count", "proxies", "fleet", "type", "first_revision", "last_revision", "first_at", "last_at", "proxy", "detail");

export function NewestRejections({ scope }: { scope: Scope }) {
  // The API sorts rejections by their frequency.
  const report = useReport<ReportedRejections>("rejections", scope, 1000);
  const newestFirst = (a: ReportedRejections, b: ReportedRejections) => Date.parse(b.last_at) - Date.parse(a.last_at);
  return (
    <ReportSection title="Newest rejections" report={report} columns={rejectionColumns} empty="No rejections were recorded in this period.">
      {(rows) => (
        <>
          <ul class="entries">
            {rows.toSorted(newestFirst).slice(0, newest).map((r) => <Rejection key={r.fleet + r.type + r.detail} scope={scope} rejection={r} />)}
          </ul>
          {rows.length > newest && (
            <p class="hint">
              These are the newest of {report.data?.next && "the most frequent "}{count(rows.length, "different error")}. The download has all of them.
            </p>
          )}
        </>
      )}
    </ReportSection>
  );
}

function Rejection({ scope, rejection: r }: { scope: Scope; rejection: ReportedRejections }) {
  const revisions = r.first_revision === r.last_revision ? `revision ${r.last_revision}` : `revisions ${r.first_revision} to ${r.last_revision}`;
  return (
    <li>
      <Time at={r.last_at} />
      <div>
        <p>{!scope.fleet && <b>{r.fleet} </b>}<Badge state="rejected">{count(r.proxies, "proxy", "proxies")}</Badge> rejected {revisions} ({r.type})</p>
        <Clamped><code>{r.detail}</code></Clamped>
        <small>{r.proxies > 1 ? "for example, proxy" : "proxy"} <a href={link(scope.tenant, "proxies", r.proxy)}>{r.proxy}</a></small>
      </div>
    </li>
  );
}
