// Counts of proxies by fleet, region, zone, build, node, revision or label. Every count links to its proxies.
import { useEffect, useState } from "preact/hooks";
import { FleetState } from "../fleets/fleets";
import { severity } from "../components/health";
import { Badge } from "../components/parts";
import { link, parameters, setParameter } from "../client/route";
import { Rows } from "../components/rows";
import type { Fleet, ProxyGroup, ProxyGroupList, TrafficSummary } from "../wire";

const keys = ["fleet", "region", "zone", "build", "node", "revision"];
const labelPrefix = "label:";
const states = ["synced", "pending", "rejected", "disconnected"] as const;

/** Up to this many rows keep their order, so that they do not jump during a rollout. */
const fewRows = 20;

export const noProxies: ProxyGroup = { value: "", proxies: 0, synced: 0, pending: 0, rejected: 0, disconnected: 0, newest: 0 };

export function sum(groups: ProxyGroup[]): ProxyGroup {
  const total = { ...noProxies };
  for (const group of groups) {
    for (const field of ["proxies", "newest", ...states] as const) total[field] += group[field];
  }
  return total;
}

/** The key of the grouping in the address. It is "label:" until the label has a name. */
export function chosenKey(): string {
  const by = parameters.value.get("group") ?? "";
  return keys.includes(by) || by.startsWith(labelPrefix) ? by : "fleet";
}

function labelOf(by: string): string | undefined {
  return by.startsWith(labelPrefix) ? by.slice(labelPrefix.length) : undefined;
}

export function GroupChoice() {
  const by = chosenKey(), label = labelOf(by);
  return (
    <>
      <select aria-label="Group by" value={label === undefined ? by : labelPrefix} onChange={(e) => setParameter("group", e.currentTarget.value)}>
        {keys.map((key) => <option key={key} value={key}>Group by {key}</option>)}
        <option value={labelPrefix}>Group by label</option>
      </select>
      {label !== undefined && <LabelName name={label} />}
    </>
  );
}

function LabelName({ name }: { name: string }) {
  const [text, setText] = useState(name);
  useEffect(() => { if (name !== text.trim()) setText(name); }, [name]);
  useEffect(() => {
    const timer = setTimeout(() => setParameter("group", labelPrefix + text.trim()), 400);
    return () => clearTimeout(timer);
  }, [text]);
  return <input aria-label="Label name" placeholder="Label name" size={12} value={text} onInput={(e) => setText(e.currentTarget.value)} />;
}

/** Returns the address of a list of proxies. Empty values are kept, because they select the proxies without a value. */
function listOf(tenant: string, fleet: string, filters: Record<string, string>): string {
  const search = new URLSearchParams({ ...(fleet && { fleet }), ...filters });
  return link(tenant, "proxies") + (search.size ? `?${search}` : "");
}

function number(n: number): string { return n.toLocaleString("en"); }

/** Never rounds to 0% or 100%, which would hide a few proxies among thousands. */
function share(part: number, whole: number): string {
  if (part > 0 && part < whole / 100) return "<1%";
  return `${Math.floor(100 * part / whole)}%`;
}

/** The totals, which are also the legend of the bars. */
export function Figures({ tenant, fleet, total }: { tenant: string; fleet: string; total: ProxyGroup }) {
  return (
    <dl class="figures totals">
      <div class="card"><dt>total</dt><dd><a href={listOf(tenant, fleet, {})}>{number(total.proxies)}</a></dd></div>
      {states.map((status) => (
        <div key={status} class={`card ${status}`}>
          <dt><i />{status}</dt>
          <dd>{total[status] ? <a href={listOf(tenant, fleet, { status })}>{number(total[status])}</a> : 0}</dd>
        </div>
      ))}
    </dl>
  );
}

/** Orders groups by their worst proxy, and puts empty fleets last. */
function urgency(g: ProxyGroup): number {
  return [g.proxies, g.disconnected, g.pending, g.rejected].findLastIndex((n) => n > 0);
}

function ordered(groups: ProxyGroup[]): ProxyGroup[] {
  const byValue = groups.toSorted((a, b) => Number(!a.value) - Number(!b.value) || a.value.localeCompare(b.value, "en", { numeric: true }));
  return groups.length <= fewRows ? byValue : byValue.sort((a, b) => urgency(b) - urgency(a));
}

export function GroupTable({ tenant, fleet, by, list, fleets, traffic }: {
  tenant: string; fleet: string; by: string; list: ProxyGroupList; fleets: Fleet[]; traffic: TrafficSummary[];
}) {
  const label = labelOf(by);
  const head = (
    <>
      <th>{label ?? by.charAt(0).toUpperCase() + by.slice(1)}</th><th class="number">Proxies</th><th><span class="unseen">Shares</span></th>
      <th class="number">Synced</th><th class="number">Pending</th><th class="number">Rejected</th><th class="number">Disconnected</th>
      <th class="number">Newest revision</th>
    </>
  );
  return (
    <>
      <Rows class="groups" head={head} all={ordered(list.items)} more={!!list.next}>
        {(g) => {
          const filter: Record<string, string> = label === undefined ? { [by]: g.value } : { label: `${label}=${g.value}` };
          const to = (status?: string) => listOf(tenant, fleet, status ? { ...filter, status } : filter);
          const name = g.value || `no ${label ?? by}`;
          const known = by === "fleet" ? fleets.find((f) => f.name === g.value) : undefined;
          return (
            <tr key={g.value}>
              <td>
                <a href={by === "fleet" ? link(tenant, "fleets", g.value) : to()}>{g.value ? <b>{name}</b> : name}</a>
                {known && <Rollout fleet={known} />}
                {known && <TrafficTrouble traffic={traffic.find((t) => t.fleet === g.value)} />}
              </td>
              <Counts group={g} to={to} />
            </tr>
          );
        }}
      </Rows>
      {list.items.some((g) => g.synced > g.newest) && <p class="hint earlier"><i /> Synced, but with an earlier revision. A rollout fills this part.</p>}
    </>
  );
}

function Rollout({ fleet }: { fleet: Fleet }) {
  if (!fleet.revision) return <small>no configuration yet</small>;
  const settled = fleet.state === "Healthy" && !fleet.site_finding;
  return <small title={fleet.reason}>revision {fleet.revision} {fleet.state && !settled && <FleetState fleet={fleet} />}</small>;
}

function TrafficTrouble({ traffic: t }: { traffic?: TrafficSummary }) {
  return t && severity(t.health) > 0 ? <small title={t.reason}>traffic <Badge state={t.health} /></small> : null;
}

function Counts({ group: g, to }: { group: ProxyGroup; to: (status?: string) => string }) {
  const connected = g.proxies - g.disconnected;
  return (
    <>
      <td class="number">{g.proxies ? <a href={to()}>{number(g.proxies)}</a> : 0}</td>
      <td><Bar group={g} to={to} /></td>
      {states.map((status) => (g[status]
        ? <td key={status} class={`number ${status}`}><a href={to(status)}>{number(g[status])}</a></td>
        : <td key={status} class="number zero">0</td>))}
      {connected ? (
        <td class="number" title={`${number(g.newest)} of ${number(connected)} connected`}>
          {g.newest < connected ? <b>{share(g.newest, connected)}</b> : "100%"}
        </td>
      ) : <td class="number zero">–</td>}
    </>
  );
}

/** The numbers beside the bar have the same links, so keyboards and screen readers skip it. */
function Bar({ group: g, to }: { group: ProxyGroup; to: (status: string) => string }) {
  const filled = g.synced ? 100 * Math.min(1, g.newest / g.synced) : 0;
  return (
    <div class="shares" aria-hidden="true">
      {states.map((status) => g[status] > 0 && (
        <a key={status} class={status} href={to(status)} tabIndex={-1} title={`${number(g[status])} ${status}`} style={{ flexGrow: g[status] }}>
          {status === "synced" && <i style={{ width: `${filled}%` }} />}
        </a>
      ))}
    </div>
  );
}
