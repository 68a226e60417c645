// The reports about the proxies' time: availability, and proxies by build.
import { query } from "../client/api";
import { BarChart, type Layer } from "../components/barchart";
import { fields } from "../components/csv";
import { Badge, count } from "../components/parts";
import { daysOf, shortDay, type Period } from "./period";
import { AsTable, average, duration, groupBy, ReportSection, sum, type Report } from "./reportparts";
import { link, parameters } from "../client/route";
import { Rows } from "../components/rows";
import type { ReportedAvailability, ReportedProxies } from "../wire";

const target = 0.999;

function dayOf(row: ReportedAvailability | ReportedProxies): string {
  return row.from.slice(0, 10);
}

/**
 * The share of their time for which proxies were connected. The total time and the downtime are
 * milliseconds, summed over the proxies. There is no figure per proxy, because the archive stores
 * only an average number of proxies, which is too low if they existed for only a part of a day.
 */
interface Uptime { share: number; time: number; down: number }

/** Weights each row by its proxies' time, as the archive does for a month. The mean of the days would differ. */
function uptimeOf(rows: ReportedAvailability[]): Uptime | undefined {
  const length = (row: ReportedAvailability) => Date.parse(row.to) - Date.parse(row.from);
  const up = sum(rows, (row) => row.connected * length(row));
  const down = sum(rows, (row) => row.disconnected * length(row));
  const time = up + down;
  return time > 0 ? { share: up / time, time, down } : undefined;
}

/** Returns the uptime of each day or fleet that had proxies. */
function uptimeBy(rows: ReportedAvailability[], keyOf: (row: ReportedAvailability) => string): [string, Uptime][] {
  return [...groupBy(rows, keyOf)].flatMap(([key, group]) => {
    const uptime = uptimeOf(group);
    return uptime ? [[key, uptime]] : [];
  });
}

/** Rounds as ecpctl does, but never up to the target. */
function percent(share: number): string {
  return (share < target ? Math.min(100 * share, 99.899) : 100 * share).toFixed(3) + "\u00a0%";
}

function Share({ share }: { share: number }) {
  return <Badge state={share < target ? "failing" : "ok"}>{percent(share)}</Badge>;
}

/** The axis counts nines. On a linear one, a single bad day would make 99.9 % look like 100 %. */
const nineTicks: [number, string][] = [[0, "0 %"], [1, "90 %"], [2, "99 %"], [3, "99.9 %"], [4, "99.99 %"], [5, "≥99.999 %"]];

function nines(share: number): number {
  return Math.min(5, -Math.log10(1 - share));
}

export function Availability({ report }: { report: Report<ReportedAvailability> }) {
  const columns = fields<ReportedAvailability>("from", "to", "fleet", "availability", "connected", "disconnected");
  return (
    <ReportSection title="Availability" report={report} columns={columns} empty="No proxies were recorded in this period.">
      {(rows) => {
        const byDay = uptimeBy(rows, dayOf);
        const byFleet = uptimeBy(rows, (row) => row.fleet);
        const total = uptimeOf(rows);
        return total && (
          <>
            <AvailabilityFigures total={total} byDay={byDay} />
            <AvailabilityChart period={report.scope.period} byDay={new Map(byDay)} />
            {!report.scope.fleet && byFleet.length > 1 && <FleetAvailability tenant={report.scope.tenant} byFleet={byFleet} />}
            <AsTable>
              <Rows all={byDay} head={<><th>Day</th><UptimeHead /></>}>
                {([day, uptime]) => <tr key={day}><td class="whole">{day}</td><UptimeCells uptime={uptime} /></tr>}
              </Rows>
            </AsTable>
          </>
        );
      }}
    </ReportSection>
  );
}

function AvailabilityFigures({ total, byDay }: { total: Uptime; byDay: [string, Uptime][] }) {
  const missed = byDay.filter(([, day]) => day.share < target);
  const [worstDay, worst] = byDay.toSorted(([, a], [, b]) => a.share - b.share)[0]!;
  return (
    <dl class="figures">
      <div>
        <dt>Whole period</dt>
        <dd>{percent(total.share)}</dd>
        <dd>{total.share < target ? <Badge state="failing">below 99.9 %</Badge> : <Badge state="ok">meets 99.9 %</Badge>}</dd>
      </div>
      <div>
        <dt>Error budget used</dt>
        <dd>{Math.round(100 * (1 - total.share) / (1 - target)).toLocaleString("en")} %</dd>
        <dd class="hint">{duration(total.down)} down in total over all proxies, {duration((1 - target) * total.time)} allowed</dd>
      </div>
      <div>
        <dt>Days below 99.9 %</dt>
        <dd>{missed.length}</dd>
        <dd class="hint">of {count(byDay.length, "day")} with proxies</dd>
      </div>
      <div>
        <dt>Worst day</dt>
        <dd>{percent(worst.share)}</dd>
        <dd class="hint">{worst.share < 1 ? shortDay(worstDay) : "no downtime"}</dd>
      </div>
    </dl>
  );
}

function AvailabilityChart({ period, byDay }: { period: Period; byDay: Map<string, Uptime> }) {
  const days = daysOf(period);
  const bars = (missed: boolean) => days.map((day) => {
    const share = byDay.get(day)?.share;
    return share !== undefined && (share < target) === missed ? nines(share) : null;
  });
  const describe = (bar: number) => {
    const day = days[bar]!;
    const uptime = byDay.get(day);
    if (!uptime) return `${shortDay(day)}: no proxies`;
    return `${shortDay(day)}: ${percent(uptime.share)}, ${duration(uptime.down)} down in total over all proxies`;
  };
  return (
    <BarChart
      title="The share of each day for which proxies were connected to the control plane"
      labels={days.map(shortDay)} ticks={nineTicks} target={{ value: nines(target), name: "99.9 %" }} describe={describe}
      layers={[{ name: "met", tone: "met", values: bars(false) }, { name: "missed", tone: "missed", values: bars(true) }]}
    />
  );
}

/** Lists the fleets, worst first: in the total, a large fleet hides a small one's outage. */
function FleetAvailability({ tenant, byFleet }: { tenant: string; byFleet: [string, Uptime][] }) {
  const period = parameters.value.get("period") ?? "";
  return (
    <Rows all={byFleet.toSorted(([, a], [, b]) => a.share - b.share)} head={<><th>Fleet</th><UptimeHead /></>}>
      {([fleet, uptime]) => (
        <tr key={fleet}><td><a href={query(link(tenant, "reports"), { fleet, period })}>{fleet}</a></td><UptimeCells uptime={uptime} /></tr>
      )}
    </Rows>
  );
}

function UptimeHead() {
  return <><th class="number">Availability</th><th class="number">Total proxy downtime</th></>;
}

function UptimeCells({ uptime }: { uptime: Uptime }) {
  return <><td class="number"><Share share={uptime.share} /></td><td class="number">{uptime.share < 1 ? duration(uptime.down) : "none"}</td></>;
}

/** The number of builds that get a colour of their own. */
const mostBuilds = 5;

function buildName(row: ReportedProxies): string {
  return row.build || "unknown build";
}

export function Builds({ report }: { report: Report<ReportedProxies> }) {
  const columns = fields<ReportedProxies>("from", "to", "build", "connected", "disconnected");
  const head = <><th>Day</th><th>Build</th><th class="number">Connected</th><th class="number">Disconnected</th></>;
  return (
    <ReportSection title="Proxies by build" report={report} columns={columns} empty="No proxies were recorded in this period.">
      {(rows) => (
        <>
          <BuildChart period={report.scope.period} rows={rows} />
          <AsTable>
            <Rows all={rows} head={head}>
              {(row) => (
                <tr key={row.from + row.build}>
                  <td class="whole">{dayOf(row)}</td>
                  <td class="detail">{buildName(row)}</td>
                  <td class="number">{average(row.connected)}</td>
                  <td class="number">{average(row.disconnected)}</td>
                </tr>
              )}
            </Rows>
          </AsTable>
        </>
      )}
    </ReportSection>
  );
}

function BuildChart({ period, rows }: { period: Period; rows: ReportedProxies[] }) {
  const days = daysOf(period);
  const byDay = groupBy(rows, dayOf);
  const peak = (group: ReportedProxies[]) => Math.max(...group.map((row) => row.connected));
  const builds = [...groupBy(rows, buildName)].sort(([, a], [, b]) => peak(b) - peak(a)).map(([name]) => name);
  const named = builds.slice(0, mostBuilds).sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  const parts = named.map((name, i) => ({
    name, tone: `build-${i}`, of: (row: ReportedProxies) => (buildName(row) === name ? row.connected : 0),
  }));
  parts.push({ name: "other builds", tone: "other", of: (row) => (named.includes(buildName(row)) ? 0 : row.connected) });
  parts.push({ name: "disconnected", tone: "missed", of: (row) => row.disconnected });

  // Each part's bar includes the parts below it, which are then drawn over it.
  const heights = days.map(() => 0);
  const layers = parts.map(({ name, tone, of }): Layer => {
    const values = days.map((day, i) => {
      const proxies = sum(byDay.get(day) ?? [], of);
      heights[i] += proxies;
      return proxies > 0 ? heights[i] : null;
    });
    return { name, tone, values };
  });
  const describe = (bar: number) => {
    const day = days[bar]!;
    const counts = parts.flatMap(({ name, of }) => {
      const proxies = sum(byDay.get(day) ?? [], of);
      return proxies > 0 ? [`${name}: ${average(proxies)}`] : [];
    });
    return `${shortDay(day)} · ${counts.join(" · ") || "no proxies"}`;
  };
  return <BarChart title="The average number of proxies on each day" labels={days.map(shortDay)} layers={layers.reverse()} describe={describe} />;
}
