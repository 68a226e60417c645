// A site's successes and errors over time, with its changes.
import { path, query } from "./api";
import { Ago } from "./parts";
import { Chart, Numbers, useMeasured } from "./traffic";
import type { ReportedMetric, Site, SiteHistoryEntry, SiteInterval } from "./wire";

export function ChangeText({ change: c }: { change: SiteHistoryEntry }) {
  return <>{c.kind} <b>{c.name}</b>, <Ago at={c.at} />{c.detail && `: ${c.detail}`}</>;
}

export function Timeline({ tenant, site }: { tenant: string; site: Site }) {
  const hosts = [...new Set(site.rules?.flatMap((r) => r.metrics?.virtual_host ?? []))];
  const report = useMeasured(hosts.length !== 1 ? "" : query(path("tenants", tenant, "reports", "metrics"), {
    name: "vhost.route.upstream_rq_xx", fleet: site.fleet, labels: `envoy.virtual_host=${hosts[0]}`, limit: 1000,
  })).data;
  const live = (site.timeline ?? []).map((x) => ({ from: x.from, successes: x.successes / 30, errors: x.errors / 30 }));
  const liveFrom = live[0] ? Date.parse(live[0].from) : Date.now();
  // The oldest minute of a full page is incomplete.
  const archived = rates(report?.items.filter((r) => Date.parse(r.to) <= liveFrom) ?? []).slice(report?.next ? 1 : 0);
  const points = [...archived, ...live], times = points.map((p) => p.from), span = archived.length ? 3600 : 330;
  const changes = site.changes?.filter((c) => Date.now() - Date.parse(c.at) < span * 1000) ?? [];
  // A point is drawn at the end of its interval, so that errors never appear before their cause.
  const ends = times.map((t, i) => new Date(Date.parse(t) + (i < archived.length ? 60_000 : 30_000)).toISOString());
  const lines = [{ name: "successes/s", values: points.map((p) => p.successes) }, { name: "errors/s", values: points.map((p) => p.errors), bad: true }];
  if (!points.length && !changes.length) return null;
  return (
    <section aria-label="Traffic and changes">
      <Chart title="Successes and errors per second" span={span} times={ends} lines={lines}
        marks={changes.map((c) => [Date.parse(c.at) / 1000, `${c.kind} ${c.name}`])} />
      {changes.length > 0 && <details><summary>Show changes</summary>{changes.map((c) => <p><ChangeText change={c} /></p>)}</details>}
      <Numbers times={times} lines={lines} />
    </section>
  );
}

/** Sums the routes' responses of each minute into rates, oldest first. */
function rates(rows: ReportedMetric[]): SiteInterval[] {
  const minutes = new Map<string, SiteInterval>();
  for (const { from, labels, value } of rows) {
    const sum = minutes.get(from) ?? { from, successes: 0, errors: 0 }, status = labels["envoy.response_code_class"];
    if (status !== "4") sum[status === "5" ? "errors" : "successes"] += value / 60;
    minutes.set(from, sum);
  }
  return [...minutes.values()].sort((a, b) => a.from.localeCompare(b.from));
}
