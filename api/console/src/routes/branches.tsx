// Turns a page of the route map, the live traffic and an explanation into the items of a graph.
import { CircleQuestionMark } from "lucide-preact";
import type { ComponentChildren } from "preact";
import { query } from "../client/api";
import { addressesOf, ClusterDetails, TrafficFacts, unhealthyOf } from "../fleets/backends";
import type { Item } from "../components/graph";
import { Advice, cause, figure, HealthBadge, rates, severity } from "../components/health";
import { backendName, listenerName } from "../fleets/names";
import { Badge, count, few } from "../components/parts";
import { link } from "../client/route";
import { duration, percent, SiteHealth } from "../sites/siteparts";
import type { Explanation, FleetTraffic, MappedBackend, MappedHost, MappedListener, MappedRoute, RouteMap, SiteTraffic } from "../wire";

/** stale means that the last read of the map failed, so its figures could claim that all is well. */
export interface Scene { tenant: string; fleet: string; map: RouteMap; stale: boolean; traffic?: FleetTraffic; trace?: Explanation }

/** An item with the worst severity in or below it. */
interface Branch extends Item { severity: number }

/** The number of lines of hostnames or endpoints on a card. */
const mostLines = 3;

/** The name of the routes that refuse ambiguous paths. */
const safeguard = "gateway/ambiguous-path";

function branch(kind: string, level: number, item: Omit<Item, "look">): Branch {
  const card = <><span class="unseen">{kind}{item.traced && ", on the traced path"}: </span>{item.card}</>;
  return { ...item, card, severity: level, look: `${kind} ${["", "degraded", "failing"][level]}` };
}

const worst = (branches: Branch[]) => Math.max(0, ...branches.map((b) => b.severity));

/** Marks a card that is misconfigured, or that leads to trouble. */
function Mark({ level, problem, children }: { level: number; problem?: string; children: string }) {
  if (!level) return null;
  const state = level > 1 ? "failing" : "degraded";
  return <Badge state={state}>{problem ? "misconfigured" : `${state} ${children}`}</Badge>;
}

function Fact({ name, children }: { name: string; children: ComponentChildren }) {
  return children ? <><dt>{name}</dt><dd>{children}</dd></> : null;
}

function ProblemText({ text }: { text?: string }) { return text ? <p class="trouble"><Advice text={text} /></p> : null; }

/** Lets long names wrap after their separators. */
function Name({ text }: { text: string }) { return <>{text.split(/(?<=\w[./])(?=\w)/).map((part) => <>{part}<wbr /></>)}</>; }

export function branchesOf(scene: Scene): Item[] { return scene.map.listeners.map((l) => listener(scene, l)); }

function listener(scene: Scene, l: MappedListener): Branch {
  const children = l.hosts.map((h) => host(scene, h));
  const all = scene.traffic?.listeners.filter((t) => t.listeners.includes(l.name)) ?? [], [t] = all; // the worst is first
  const requests = all.reduce((sum, x) => sum + x.requests_per_second, 0);
  const total = {
    requests_per_second: requests, error_percent: all.reduce((sum, x) => sum + x.error_percent * x.requests_per_second / requests, 0),
    connections_per_second: all.reduce((sum, x) => sum + x.connections_per_second, 0),
  };
  return branch("listener", severity(t?.health), {
    id: "listener/" + l.name, traced: scene.trace?.listener === l.name, title: "Listener " + l.name, children,
    card: (
      <>
        <b><Name text={listenerName(l.name)} /></b><small>{l.address}</small>
        {t && <><HealthBadge health={t.health} /><small>{rates(total)}{all.some((x) => x.listeners.length > 1) && " (shared)"}</small></>}
        {!!t?.no_route_per_second && <small>{figure(t.no_route_per_second)}/s match no route</small>}
      </>
    ),
    details: () => (
      <>
        <dl class="facts"><Fact name="Address">{l.address}</Fact>{!t && <TrafficFacts causes={{}} />}</dl>
        {all.map((x) => (
          <dl key={x.name} class="facts">
            <Fact name="Statistics prefix">{x.name}{x.listeners.length > 1 && `, shared by ${few(x.listeners)}`}</Fact>
            <TrafficFacts traffic={x} causes={{ "No route": x.no_route_per_second, "Missing cluster": x.no_cluster_per_second }} />
          </dl>
        ))}
      </>
    ),
  });
}

function host(scene: Scene, h: MappedHost): Branch {
  const children = h.routes.map((r) => route(scene, h, r)), level = h.problem ? 2 : worst(children);
  const more = (shown: number) => Math.max(0, h.hostnames.length - shown) + (h.more_hostnames ?? 0);
  const names = (shown: number) => (
    <>
      {h.hostnames.slice(0, shown).map((name) => <b><Name text={name === "*" ? "* (any)" : name} /> </b>)}
      {more(shown) > 0 && <small>and {more(shown).toLocaleString("en")} more</small>}
    </>
  );
  const partial = h.routes.length < h.route_count && `showing ${h.routes.length} of ${count(h.route_count, "route")}`;
  return branch("host", level, {
    id: h.id, traced: !!scene.trace?.route_map_ids?.includes(h.id), title: "Host " + h.hostnames[0], children,
    card: (
      <>
        {names(mostLines)}<small>{[h.protocol.toUpperCase(), ...(h.notes ?? []), partial].filter(Boolean).join(", ")}</small>
        <Mark level={level} problem={h.problem}>route</Mark>
      </>
    ),
    details: () => (
      <>
        <ProblemText text={h.problem} />
        <dl class="facts">
          <Fact name="Hostnames">{h.hostnames.join(", ")}{more(Infinity) > 0 && ` and ${more(Infinity).toLocaleString("en")} more`}</Fact>
          <Fact name="Protocol">{h.protocol.toUpperCase()}</Fact>
          <Fact name="Conditions">{h.notes?.map((note) => <div>{note}</div>)}</Fact>
          <Fact name="Routes">{count(h.route_count, "route")}; Envoy uses the first that matches</Fact>
        </dl>
      </>
    ),
  });
}

function route(scene: Scene, h: MappedHost, r: MappedRoute): Branch {
  const traced = !!scene.trace?.route_map_ids?.includes(r.id), backends = r.backends ?? [];
  const match = r.match ?? (h.protocol.startsWith("http") ? "any request" : "all traffic");
  const [, kind = match, pattern] = /^(.*?) "(.*)"$/s.exec(match) ?? [];
  const t = !scene.stale && r.traffic?.health !== "no_data" ? r.traffic : undefined;
  const conditions = r.name === safeguard && r.description ? [] : r.conditions; // those of a safeguard are further expressions
  const details = () => (
    <>
      <ProblemText text={r.problem} />
      {r.description && <p>{purpose(r)}</p>}
      <dl class="facts">
        <Fact name="Name">{r.name}</Fact>
        <Fact name="Traffic">{t && <><SiteHealth traffic={t} partial={!!scene.map.missing?.length} /> {t.reason}</>}</Fact>
        <Fact name="Rate">{!!t?.requests && `${ruleRates(t)}, ${percent(t, t.client_error_percent)} 4xx`}</Fact>
        <Fact name="Latency">{t?.p50_ms !== undefined && `p50 ${duration(t.p50_ms)}, p99 ${duration(t.p99_ms)}`}</Fact>
        <Fact name="Position">{r.position} of {h.route_count}</Fact>
        <Fact name="Match">{[r.expression ? <code>{r.expression}</code> : match, ...(r.conditions ?? [])].map((text) => <div>{text}</div>)}</Fact>
        <Fact name="Clusters">{backends.length > 0 && backends.map((b) => <div>{backendName(b.cluster)} {shareOf(b, backends)}</div>)}</Fact>
        <Fact name={r.outcome === "unknown" ? "Not followed" : "Response"}>{r.detail}</Fact>
        <Fact name="Document">
          {r.document && [r.document, ...(r.policies ?? [])].map((id) => <div><a href={query(link(scene.tenant, "fleets", scene.fleet, "documents"), { id })}>{id}</a></div>)}
        </Fact>
      </dl>
    </>
  );
  const common = { traced, title: r.description ?? "Route " + match, details };
  const children = backends.map((b, i) => cluster(scene, `${r.id}/${i}`, b, shareOf(b, backends), traced && b.weight > 0));
  if (r.outcome !== "forward") {
    const heading = r.outcome === "unknown" ? "? Not followed" : r.outcome === "redirect" ? "Redirect" : r.outcome === "respond" ? "Direct response" : "No backend";
    children.push(branch("outcome", r.problem ? 2 : 0, {
      ...common, id: r.id + "/outcome", children: [], card: <><b>{heading}</b><small>{r.detail}</small>{r.problem && <small>{r.problem}</small>}</>,
    }));
  }
  const below = worst(children), own = severity(t?.health);
  return branch("route", Math.max(below, own), {
    ...common, id: r.id, children,
    card: (
      <>
        <span>
          {h.route_count > 1 && <small>{r.position}. </small>}
          {r.description ? <Name text={r.description} /> : pattern && <code><b><Name text={pattern} /></b></code>}{" "}
          <small class="whole">{r.description ? "automatic" : kind}</small>
        </span>
        {conditions?.map((text) => <small>{text}</small>)}
        {t && <span><SiteHealth traffic={t} partial={!!scene.map.missing?.length} /> {t.requests > 0 && <small>{ruleRates(t)}</small>}</span>}
        {t?.p50_ms !== undefined && <small>p50 {duration(t.p50_ms)}, p99 {duration(t.p99_ms)}</small>}
        {own > 0 && <small>{t!.reason}</small>}
        {(below > own || r.problem) && <Mark level={below} problem={r.problem}>cluster</Mark>}
      </>
    ),
  });
}

/** Says why a route exists that no document declares. */
function purpose(r: MappedRoute): string {
  const added = "The control plane adds this route";
  if (r.name === safeguard) return `${added} as a safeguard: a backend could read such a path as another one, and so bypass that path's login or other rules.`;
  if (r.name === "acme-challenge") return `${added} so that a certificate authority can verify the hostname.`;
  if (r.name === "healthz") return `${added} so that a load balancer can check the proxy, as it did with ingress-nginx.`;
  if (r.name === "misdirected") return `${added} so that a client which reuses such a connection opens a new one.`;
  if (r.document?.endsWith("-ecp-maintenance")) return `${added} until the maintenance ends.`;
  return `${added} so that the path's rule also applies with parameters, such as ";v=1", and with escaped characters.`;
}

function ruleRates(t: SiteTraffic): string { return `${figure(t.requests_per_second)} req/s, ${percent(t, t.error_percent)} errors`; }

/** Returns a backend's share of its route, or "" if there is no other. */
export function shareOf(b: MappedBackend, all: MappedBackend[]): string {
  return all.length > 1 ? `${figure(100 * b.weight / (all.reduce((sum, x) => sum + x.weight, 0) || 1))}%` : "";
}

function cluster(scene: Scene, id: string, b: MappedBackend, share: string, traced: boolean): Branch {
  const c = scene.map.clusters.find((x) => x.name === b.cluster)!, t = scene.traffic?.clusters.find((x) => x.name === b.cluster);
  const unhealthy = unhealthyOf(scene.traffic, c.name), { shown, more } = addressesOf(c, unhealthy, mostLines);
  const level = !b.weight ? 0 : c.problem ? 2 : severity(t?.health); // without weight, the route does not depend on it
  const common = { traced, title: "Cluster " + backendName(c.name), details: () => <ClusterDetails tenant={scene.tenant} cluster={c} traffic={t} unhealthy={unhealthy} /> };
  const down = t?.hosts ? t.hosts.total - t.hosts.healthy : 0;
  const endpoints = branch("endpoints", down || unhealthy.length || !shown.length ? level : 0, {
    ...common, id: id + "/endpoints", children: [],
    card: (
      <>
        {shown.map(({ address, report: h }) => (
          <span>
            <code>{address}</code>{" "}
            {h && <><Badge state="unhealthy" /><small class="reason">on {h.proxies[0]}{otherProxies(h.proxies.length + (h.more_proxies ?? 0) - 1)}</small></>}
          </span>
        ))}
        {more > 0 && <small>and {more.toLocaleString("en")} more</small>}
        {down > 0 && !unhealthy.length && <Badge state="unhealthy">{down} of {t!.hosts!.total} unhealthy</Badge>}
        {c.unknown ? <small><CircleQuestionMark /> {c.unknown}</small> : !shown.length && <Badge state="failing">no endpoints</Badge>}
      </>
    ),
  });
  return branch("cluster", level, {
    ...common, id, children: [endpoints],
    card: (
      <>
        <span>{share && <><span class="tag">{share}</span> </>}<b><Name text={backendName(c.name)} /></b></span>
        <span>{c.problem && !severity(t?.health) ? <Badge state="failing">misconfigured</Badge> : <HealthBadge health={t?.health} />} <small>{t && rates(t)}</small></span>
        {severity(t?.health) > 0 && <small>{cause(t!)}</small>}
      </>
    ),
  });
}

function otherProxies(n: number): string { return n > 0 ? ` and ${count(n, "other proxy", "other proxies")}` : ""; }
