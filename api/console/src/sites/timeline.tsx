// A site's successes and errors over time, with its changes.
import { useState } from "preact/hooks";
import { path, query } from "../client/api";
import { Ago, withoutOverrides } from "../components/parts";
import { chosenRange, type Range } from "./siteparts";
import { Chart, Numbers, useMeasured } from "../fleets/traffic";
import type { ReportedMetric, Site, SiteHistoryEntry, SiteInterval } from "../wire";

/** The length of an interval in a site's timeline. */
const liveSeconds = 30;

export function ChangeText({ change: c }: { change: SiteHistoryEntry }) {
  return <>{c.kind} <b>{c.name}</b>{c.by && ` by ${withoutOverrides(c.by)}`}, <Ago at={c.at} />{c.message && <> (<q>{withoutOverrides(c.message)}</q>)</>}{c.detail && `: ${c.detail}`}</>;
}

export function Timeline({ tenant, site }: { tenant: string; site: Site }) {
  const [showsHour, setShowsHour] = useState(false);
  const hosts = [...new Set(site.rules?.flatMap((r) => r.metrics?.virtual_host ?? []))];
  const report = useMeasured(hosts.length !== 1 ? "" : query(path("tenants", tenant, "reports", "metrics"), {
    name: "vhost.route.upstream_rq_xx", fleet: site.fleet, labels: `envoy.virtual_host=${hosts[0]}`, limit: 1000,
  })).data;
  const live = (site.timeline ?? []).map((x) => ({ from: x.from, seconds: liveSeconds, successes: x.successes / liveSeconds, errors: x.errors / liveSeconds }));
  const liveFrom = live[0] ? Date.parse(live[0].from) : Date.now();
  // The oldest minute of a full page is incomplete.
  const archived = rates(report?.items.filter((r) => Date.parse(r.to) <= liveFrom) ?? []).slice(report?.next ? 1 : 0);
  return (
    <>
      <Responses site={site} points={live} range={chosenRange()} />
      {archived.length > 0 && (
        <details onToggle={(e) => setShowsHour(e.currentTarget.open)}>
          <summary>Show the last hour</summary>
          {showsHour && <Responses site={site} points={[...archived, ...live]} range={{ text: "Last hour", seconds: 3600 }} />}
        </details>
      )}
    </>
  );
}

/** The rates during an interval. */
interface Point extends SiteInterval { seconds: number }

function Responses({ site, points: all, range }: { site: Site; points: Point[]; range: Range }) {
  const start = Date.now() - range.seconds * 1000;
  // A point is drawn at the end of its interval, so that errors never appear before their cause.
  const end = (p: Point) => Date.parse(p.from) + p.seconds * 1000;
  const points = all.filter((p) => end(p) >= start);
  const changes = site.changes?.filter((c) => Date.parse(c.at) >= start) ?? [];
  const lines = [{ name: "successes/s", values: points.map((p) => p.successes) }, { name: "errors/s", values: points.map((p) => p.errors), bad: true }];
  const period = range.text.toLowerCase();
  if (!all.length && !changes.length) return null;
  if (range.seconds <= liveSeconds) return <p class="hint">The chart has one point for every 30 seconds. Choose a longer time range to see it.</p>;
  return (
    <section aria-label={`Traffic and changes, ${period}`}>
      <Chart title={`Successes and errors per second, ${period}`} span={range.seconds} lines={lines}
        times={points.map((p) => new Date(end(p)).toISOString())} marks={changes.map((c) => [Date.parse(c.at) / 1000, `${c.kind} ${c.name}`])} />
      {changes.length > 0 && <details><summary>Show changes</summary>{changes.map((c) => <p><ChangeText change={c} /></p>)}</details>}
      {points.length > 0 && <Numbers times={points.map((p) => p.from)} lines={lines} />}
    </section>
  );
}

/** Sums the routes' responses of each minute into rates, oldest first. */
function rates(rows: ReportedMetric[]): Point[] {
  const minutes = new Map<string, Point>();
  for (const { from, labels, value } of rows) {
    const sum = minutes.get(from) ?? { from, seconds: 60, successes: 0, errors: 0 }, status = labels["envoy.response_code_class"];
    if (status !== "4") sum[status === "5" ? "errors" : "successes"] += value / 60;
    minutes.set(from, sum);
  }
  return [...minutes.values()].sort((a, b) => a.from.localeCompare(b.from));
}
