// The home page: every hostname that the tenant's fleets serve, worst first.
import { hasRole, path, query } from "./api";
import { Advice, figure, HealthBadge, MissingNodes, severity, useLive } from "./health";
import { backendName } from "./names";
import { Badge, Command, count, few, Pager, TimeLeft, Trouble, usePages, useTitle } from "./parts";
import { Rejections } from "./proxies";
import { link, parameters, setParameter } from "./route";
import { searched, SearchField } from "./search";
import { Streams, useStreams } from "./streams";
import type { Site, SiteBackend, Sites as SiteList, SiteTraffic } from "./wire";

const pageSize = 50;

const protections: Record<string, string> = {
  jwt: "JWT", basic_auth: "basic auth", api_key: "API key", oidc: "OIDC", ext_auth: "external auth", allow_list: "allow list", rate_limit: "rate limit",
  client_certificate: "client certificate",
};

export function Sites({ tenant }: { tenant: string }) {
  useTitle("Sites");
  const search = searched(), window = chosenWindow(), pages = usePages(search + "\n" + window);
  const { data, error } = useLive<SiteList>(query(path("tenants", tenant, "sites"), { search, window, limit: pageSize, cursor: pages.cursor }));
  const sites = data?.items ?? [], operator = hasRole("operator", tenant);
  const streamPages = usePages(search + "\n" + window);
  const streams = useStreams(tenant, search, streamPages);
  const troubledStreams = streams.data?.items.filter((r) => severity(r.traffic.health)).length ?? 0;
  const isEmpty = data?.total === 0 && !streams.data?.total;
  const isNew = isEmpty && !search;
  return (
    <main>
      <div class="row">
        <h1>Sites</h1>
        {operator && <div class="actions"><a class="button main" href={link(tenant, "new-site")}>Add site</a></div>}
      </div>
      <Rejections tenant={tenant} />
      {!isNew && (
        <div class="row filters">
          <SearchField label="Search sites" hint="hostname, request ID, client address" />
          <WindowChoice />
          {data && data.total > 0 && <Summary list={data} />}
        </div>
      )}
      {troubledStreams > 0 && sites.length > 0 && (
        <p><Badge state="degraded">{count(troubledStreams, "TCP, TLS or UDP route has", "TCP, TLS or UDP routes have")} problems</Badge>, listed below the sites.</p>
      )}
      <Trouble error={error} />
      <MissingNodes missing={data?.missing} />
      {data?.truncated && <p><Badge state="absent">Some sites are not listed:</Badge> the configuration of {few(data.truncated)} is too large.</p>}
      {isNew && <NoSites tenant={tenant} operator={operator} />}
      {search && data?.total === 0 && <NoMatch tenant={tenant} search={search} />}
      {!!data?.total && !sites.length && <p>No more sites.</p>}
      {sites.length > 0 && (
        <table class="sites">
          <thead>
            <tr>
              <th>Site</th><th>Health</th><th class="number">Req/s</th><th class="number">Errors</th><th class="number">p50 / p99</th>
              <th>Backends</th><th>Certificate</th><th>Protection</th>
            </tr>
          </thead>
          <tbody>{sites.map((s) => <Row key={s.fleet + "/" + s.host} tenant={tenant} site={s} partial={!!data!.missing.length} />)}</tbody>
        </table>
      )}
      <Gaps of={sites} />
      <Pager pages={pages} next={data?.next} />
      {!isNew && <Command text="ecpctl sites" />}
      <Streams tenant={tenant} streams={error ? { ...streams, error: undefined } : streams} pages={streamPages} />
    </main>
  );
}

function Row({ tenant, site: s, partial }: { tenant: string; site: Site; partial: boolean }) {
  const t = s.traffic, measured = t.health !== "no_data";
  return (
    <tr class={["", "degraded", "failing"][severity(t.health)]}>
      <td><a href={query(link(tenant, "sites", s.fleet, s.host), { window: chosenWindow() })}><b>{siteName(s.host)}</b></a><small class="reason">fleet {s.fleet}{s.alias_of && `, alias of ${s.alias_of}`}</small></td>
      <td>
        <SiteHealth traffic={t} partial={partial} />
        <small class="reason">{measured ? t.reason : !!t.logged_failures && count(t.logged_failures, "logged failure")}</small>
      </td>
      <td class="number" data-label="Req/s">{measured ? figure(t.requests_per_second) : "–"}</td>
      <td class="number" data-label="Errors">{percent(t, t.error_percent)}</td>
      <td class="number" data-label="p50 / p99">{t.p50_ms === undefined ? "–" : `${duration(t.p50_ms)} / ${duration(t.p99_ms)}`}</td>
      <td data-label="Backends"><Backends site={s} /></td>
      <td data-label="Certificate"><Certificate site={s} /></td>
      <td data-label="Protection"><Protection site={s} /></td>
    </tr>
  );
}

/** Counts sites by health, if this page has them all. */
function Summary({ list: { items, total } }: { list: SiteList }) {
  const healths = items.length === total ? items.map((s) => s.traffic.health) : [];
  return (
    <p class="state">
      <small>{count(total, "site")}</small>
      {[...new Set(healths)].map((h) => <> <Badge state={h}>{healths.filter((x) => x === h).length} {h.replace("_", " ")}</Badge></>)}
    </p>
  );
}

function NoSites({ tenant, operator }: { tenant: string; operator: boolean }) {
  return (
    <div class="card">
      <h2>No sites yet</h2>
      <p>A site is a hostname that a fleet serves. Each one appears here with its backends, certificate and traffic, however it was configured.</p>
      {operator && (
        <>
          <p><a href={link(tenant, "new-site")}>Add your first site</a>, or run:</p>
          <Command text="ecpctl expose shop.example.com 127.0.0.1:3000 --accept-terms" />
        </>
      )}
    </div>
  );
}

/** A search that finds no hostname may be what a customer has quoted. */
function NoMatch({ tenant, search }: { tenant: string; search: string }) {
  const address = /^(\d+(\.\d+){3}|[\da-f]*:[\da-f]*:[\da-f:.]*)(\/\d+)?$/i.test(search);
  if (address && !hasRole("operator", tenant)) return <p>No matching sites. Searching requests by client address needs the operator role.</p>;
  return (
    <p>
      No matching sites.{" "}
      <a href={query(link(tenant, "requests"), address ? { client: search } : { request_id: search })}>{address ? "Find requests from this address" : "Find the request with this ID"}</a>
    </p>
  );
}

/** The time that figures cover; "" is the API's default of five minutes. */
export function chosenWindow(): string {
  const window = parameters.value.get("window") ?? "";
  return ranges.has(window) ? window : "";
}

export interface Range { text: string; seconds: number }

const ranges = new Map<string, Range>([
  ["", { text: "Last 5 minutes", seconds: 300 }], ["1m", { text: "Last minute", seconds: 60 }], ["30s", { text: "Last 30 seconds", seconds: 30 }],
]);

export function chosenRange(): Range { return ranges.get(chosenWindow())!; }

export function WindowChoice() {
  return (
    <select aria-label="Time range" value={chosenWindow()} onChange={(e) => setParameter("window", e.currentTarget.value)}>
      {[...ranges].map(([value, { text }]) => <option key={value} value={value}>{text}</option>)}
    </select>
  );
}

export function siteName(host: string): string { return host === "*" ? "* (any host)" : host; }

export function percent(t: SiteTraffic, n?: number): string { return n === undefined || !t.requests ? "–" : `${figure(n)}%`; }

export function duration(ms?: number): string { return ms === undefined ? "–" : ms < 1000 ? `${figure(ms)} ms` : `${figure(ms / 1000)} s`; }

export function SiteHealth({ traffic: t, partial }: { traffic: SiteTraffic; partial: boolean }) {
  return <><HealthBadge health={t.health} />{t.health !== "no_data" && (partial || t.partial || t.estimated) && <small> (partial)</small>}</>;
}

/** Says why sites have no figures, or only partial ones. Sites of one fleet usually share the reason. */
export function Gaps({ of }: { of: Site[] }) {
  const gap = ({ traffic: t }: Site) => (t.health === "no_data" ? t.reason : t.partial ?? "");
  return <>{[...new Set(of.map(gap))].filter(Boolean).map((text) => {
    const sites = of.filter((s) => gap(s) === text), kind = sites[0]!.traffic.health === "no_data" ? "No data" : "Partial data";
    return <p key={text} class="hint"><Advice text={`${kind} for ${few(sites.map((s) => siteName(s.host)))}: ${text}`} /></p>;
  })}</>;
}

export function Backends({ site: { backends, more_backends = 0 } }: { site: Pick<Site, "backends" | "more_backends"> }) {
  const more = Math.max(0, backends.length - 2) + more_backends;
  if (!backends.length) return <>–</>;
  return <>{backends.slice(0, 2).map((b) => <div key={b.cluster}><Backend backend={b} most={1} />{b.endpoints.length > 0 && b.service && <small> {b.service}</small>}</div>)}{more > 0 && <small>and {count(more, "other backend")}</small>}</>;
}

/** Shows a backend by its first addresses. */
export function Backend({ backend: b, most }: { backend: SiteBackend; most: number }) {
  const more = Math.max(0, b.endpoints.length - most) + (b.more_endpoints ?? 0);
  if (!b.endpoints.length) return <>{b.service ?? backendName(b.cluster)} {b.problem && <Badge state="failing">no endpoints</Badge>}</>;
  return <><code>{b.endpoints.slice(0, most).join(", ")}</code>{more > 0 && <small class="whole"> +{more.toLocaleString("en")}</small>}</>;
}

export function Certificate({ site: { certificate, urls } }: { site: Site }) {
  if (!certificate) return <small>{urls.some((url) => url.startsWith("https:")) ? "not a stored secret" : "HTTP only"}</small>;
  return certificate.expires ? <TimeLeft until={certificate.expires} /> : <Badge state="failing">missing</Badge>;
}

export function Protection({ site: { protection } }: { site: Site }) {
  return protection.length ? <>{protection.map((p) => <><span class="tag">{protections[p] ?? p}</span> </>)}</> : <small>none</small>;
}
