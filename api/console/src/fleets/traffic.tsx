// What proxies have measured: requests, errors, latency and healthy endpoints of each cluster.
import { useEffect, useMemo, useRef } from "preact/hooks";
import type uPlot from "uplot";
import { get, path, query } from "../client/api";
import { useData, type Data } from "../client/live";
import { backendName } from "./names";
import { Command, Trouble, word } from "../components/parts";
import { figure } from "../components/health";
import { mountPlot } from "../components/plot";
import { parameters, setParameter } from "../client/route";
import { Table } from "../components/table";
import { formatDateTime, zoneName } from "../components/time";
import type { MetricReport, ReportedMetric } from "../wire";

// A report covers 60 intervals.
const spans: Record<string, { text: string; seconds: number }> = {
  minute: { text: "Last hour", seconds: 3600 }, hour: { text: "Last 60 hours", seconds: 60 * 3600 }, day: { text: "Last 60 days", seconds: 60 * 86_400 },
};

interface Line { name: string; values: (number | null)[]; bad?: boolean }

/** An event on a chart. */
type Mark = [seconds: number, label: string];

export function Traffic({ tenant, fleet }: { tenant: string; fleet: string }) {
  const proxy = parameters.value.get("proxy") ?? "", wanted = parameters.value.get("interval") ?? "";
  const interval = wanted in spans ? wanted : "minute";
  const base = path("tenants", tenant, "reports", "metrics");
  const latest = useMeasured(query(base, { name: "cluster.upstream_rq_total", fleet, proxy, limit: 1000 }), readLatest);
  const clusters = useMemo(() => busiestFirst(latest.data?.items ?? []), [latest.data]);
  const cluster = parameters.value.get("cluster") || clusters[0] || "";
  const about = (name: string, labels = "") => (
    cluster ? query(base, { name, fleet, proxy, interval, labels: `envoy.cluster_name=${cluster}${labels}`, limit: 100 }) : "");
  const reports = [
    useMeasured(about("cluster.upstream_rq_total")),
    useMeasured(about("cluster.upstream_rq_xx", ",envoy.response_code_class=5")),
    useMeasured(about("cluster.upstream_rq_time")),
    useMeasured(about("cluster.membership_healthy")),
  ];
  const [requests, errors, latency, healthy] = reports.map((r) => r.data?.items);

  const times = useMemo(() => timesOf([requests, latency, healthy].flatMap((rows) => rows ?? [])), [requests, latency, healthy]);
  const line = (name: string, rows: ReportedMetric[] | undefined, value: (r: ReportedMetric) => number | undefined): Line => {
    const at = new Map(rows?.map((r) => [r.from, value(r)]));
    return { name, values: times.map((t) => at.get(t) ?? null) };
  };
  const rate = (r: ReportedMetric) => r.value / ((Date.parse(r.to) - Date.parse(r.from)) / 1000);
  const failed = line("5xx/s", errors, rate), served = line("requests/s", requests, rate);
  const charts: [string, Line[]][] = [
    ["Requests per second", [served]],
    ["Errors per second", [{ ...failed, values: failed.values.map((v, i) => v ?? (served.values[i] === null ? null : 0)) }]],
    ["Latency (ms)", [line("p50", latency, (r) => r.p50), line("p99", latency, (r) => r.p99)]],
    ["Healthy endpoints", [line("average per proxy", healthy, (r) => r.value / r.proxies)]],
  ];
  if (latest.error?.code === "archive_disabled") return <p class="hint">Charts of past traffic need the Postgres archive.</p>;
  return (
    <section aria-label="Past traffic">
      <h2>Past traffic</h2>
      <div class="row filters">
        <label>Upstream cluster <select value={cluster} onChange={(e) => setParameter("cluster", e.currentTarget.value)}>
          {[...new Set([cluster, ...clusters])].map((c) => <option key={c} value={c}>{backendName(c)}</option>)}
        </select></label>
        <select aria-label="Time range" value={interval} onChange={(e) => setParameter("interval", e.currentTarget.value)}>
          {Object.entries(spans).map(([key, { text }]) => <option key={key} value={key}>{text}</option>)}
        </select>
        {proxy && <span>only {proxy} <button type="button" class="quiet" onClick={() => setParameter("proxy", "")}>show all proxies</button></span>}
      </div>
      <Trouble error={latest.error ?? reports.find((r) => r.error)?.error} />
      {latest.data && !clusters.length && (
        <p>No metrics were archived in the last 60 days. To archive them, pass <code>--metrics-interval 10s</code> to <code>ecp-agent join</code> or <code>ecpctl bootstrap</code>.</p>
      )}
      {times.length > 0 && (
        <>
          <div class="charts">{charts.map(([title, lines]) => <Chart key={title} title={title} span={spans[interval]!.seconds} times={times} lines={lines} />)}</div>
          <Numbers times={times} lines={charts.flatMap(([, lines]) => lines)} />
        </>
      )}
      <Command text={`ecpctl reports metrics cluster.upstream_rq_total --fleet ${word(fleet)}`} />
    </section>
  );
}

/** Reads a report, and again every half minute: measurements are no events. */
export function useMeasured(url: string, read?: typeof readLatest): Data<MetricReport> {
  return useData<MetricReport>(url, { once: true, every: 30_000, read });
}

/** Reads the last five minutes of a report, and longer periods only while it is empty: their cost grows with their length. */
async function readLatest(url: string, signal: AbortSignal): Promise<MetricReport> {
  const ago = (minutes: number) => new Date(Date.now() - minutes * 60_000).toISOString();
  // With both ends, the period is valid even if the browser's clock is wrong.
  let report = await get<MetricReport>(`${url}&interval=minute&since=${ago(5)}&until=${ago(0)}`, signal);
  for (const interval of Object.keys(spans)) {
    if (report.items.length) break;
    report = await get<MetricReport>(`${url}&interval=${interval}`, signal);
  }
  return report;
}

/** Returns when the intervals begin, without the newest: that still grows, which would look like a drop. */
function timesOf(rows: ReportedMetric[]): string[] {
  const times = [...new Set(rows.map((r) => r.from))].sort();
  return times.length > 1 ? times.slice(0, -1) : times;
}

function busiestFirst(rows: ReportedMetric[]): string[] {
  const sums = new Map<string, number>();
  for (const { labels, value } of rows) {
    const name = labels["envoy.cluster_name"];
    if (name) sums.set(name, (sums.get(name) ?? 0) + value);
  }
  return [...sums].sort((a, b) => b[1] - a[1]).map(([name]) => name);
}

/** Draws a line for each mark, newest first, and its label on the left unless another is in the way. */
function drawMarks(plot: uPlot, marks: Mark[], color: string) {
  const { ctx, bbox } = plot, pixel = devicePixelRatio, free = [Infinity, Infinity, Infinity];
  ctx.save();
  Object.assign(ctx, { fillStyle: color, textAlign: "right", textBaseline: "top" });
  for (const [seconds, label] of marks) {
    const x = plot.valToPos(seconds, "x", true), row = free.findIndex((left) => x < left);
    const indent = 14 * pixel * (row < 0 ? free.length : row);
    ctx.fillRect(x, bbox.top + indent, pixel, bbox.height - indent);
    if (row < 0) continue;
    ctx.fillText(label, x - 4 * pixel, bbox.top + indent);
    free[row] = x - ctx.measureText(label).width - 8 * pixel;
  }
  ctx.restore();
}

export function Chart({ title, span, times, lines, marks = [] }: { title: string; span: number; times: string[]; lines: Line[]; marks?: Mark[] }) {
  const place = useRef<HTMLDivElement>(null);
  const data = JSON.stringify([times.map((t) => Date.parse(t) / 1000), ...lines.map((l) => l.values)]);
  useEffect(() => {
    const element = place.current!;
    // Each drawing reads the colours again, because the system may switch between light and dark.
    const color = () => getComputedStyle(element).color;
    const bad = () => getComputedStyle(element).outlineColor;
    const soft = () => getComputedStyle(element.parentElement!).color;
    const axis = { stroke: soft, grid: { stroke: soft, width: 0.2 }, ticks: { show: false } };
    return mountPlot(element, {
      height: 180,
      scales: { x: { range: () => [Date.now() / 1000 - span, Date.now() / 1000] }, y: { range: (_, __, most) => [0, Math.max(most * (marks.length ? 1.6 : 1.1), 1)] } },
      hooks: { draw: [(u) => drawMarks(u, marks, soft())] },
      axes: [{ ...axis, space: 100 }, { ...axis, size: 60 }],
      legend: { markers: { dash: (_, i) => (i > 1 ? "dashed" : "solid") } },
      // Without a pointer, the legend shows the newest values.
      series: [
        { label: "Time", value: (_, __, ___, at) => (times.length ? formatDateTime(times.at(at ?? -1)!) : zoneName()) },
        ...lines.map((l, i): uPlot.Series => ({
          label: l.name, stroke: l.bad ? bad : color, width: 2, dash: i ? [6, 4] : [],
          value: (_, __, ___, at) => figure(l.values.at(at ?? -1) ?? undefined),
        })),
      ],
    }, JSON.parse(data));
  }, [data, span, String(marks)]);
  return <figure class="card"><figcaption>{title}</figcaption><div class="chart" ref={place} /></figure>;
}

/** The charts as a table. */
export function Numbers({ times, lines }: { times: string[]; lines: Line[] }) {
  return (
    <details>
      <summary>Show as table</summary>
      <Table>
        <thead><tr><th>From</th>{lines.map((l) => <th key={l.name}>{l.name}</th>)}</tr></thead>
        <tbody>
          {times.map((t, i) => (
            <tr key={t}><td>{formatDateTime(t)}</td>{lines.map((l) => <td key={l.name}>{l.values[i]?.toLocaleString("en", { maximumFractionDigits: 1 }) ?? "–"}</td>)}</tr>
          )).reverse()}
        </tbody>
      </Table>
    </details>
  );
}
