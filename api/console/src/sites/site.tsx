// One site: its figures, its recent failed and slow requests, and its routes.
import { useState } from "preact/hooks";
import { mayChange, path, query } from "../client/api";
import { Unhealthy, unhealthyOf, useClusters } from "../fleets/backends";
import { Advice, figure, HealthBadge, MissingNodes, severity, trafficPath, useLive } from "../components/health";
import { useData } from "../client/live";
import { MaintenanceDialog } from "./maintenance";
import { Badge, Command, count, Trouble, useTitle, word } from "../components/parts";
import { awaitsOrder, NotLive, ReadinessBadge } from "./readiness";
import { RecentRequests } from "./requests";
import { Done, type Reverted } from "../changes/done";
import { RevertDialog, RevertOffer } from "../changes/revert";
import { link, parameters, setParameter } from "../client/route";
import { Routes } from "../routes/routes";
import { Settings } from "./settings";
import { Backend, Certificate, chosenWindow, duration, Gaps, percent, Protection, SiteHealth, siteName, WindowChoice } from "./siteparts";
import { settingsOf, sitePath } from "./sitewrite";
import { ChangeText, Timeline } from "./timeline";
import type { Fleet, FleetTraffic, Site, SiteBackendTraffic, SiteHistoryEntry } from "../wire";

/** The number of unhealthy rules that the page names above the route map. */
const mostRules = 5;

const mostAddresses = 3;

export function SitePage({ tenant, fleet: name, host }: { tenant: string; fleet: string; host: string }) {
  useTitle(host);
  const { data: site, error, reload } = useLive<Site>(query(sitePath(tenant, name, host), { window: chosenWindow() }));
  const { data: fleet } = useData<Fleet>(path("tenants", tenant, "fleets", name), { fleet: name });
  const live = useLive<FleetTraffic>(trafficPath(tenant, name)), window = chosenWindow() || "5m";
  const editable = site?.source === "expose" && mayChange(tenant, name), inMaintenance = !!site?.spec?.maintenance;
  const main = site?.alias_of ?? host; // an alias has no settings of its own
  const readiness = site?.readiness ?? error?.readiness; // a site that was rolled back is not found
  const maintenance = parameters.value.get("maintenance"); // in the address, so that "Edit my input" can open it
  const hasDialog = (maintenance === "start" || maintenance === "end") && mayChange(tenant, name);
  const [reverting, setReverting] = useState<SiteHistoryEntry>();
  const [reverted, setReverted] = useState<Reverted>();
  const closeMaintenance = () => {
    setParameter("maintenance", "");
    reload();
  };
  const finishRevert = (outcome: Reverted) => {
    setReverting(undefined);
    setReverted(outcome);
    reload();
  };
  return (
    <main>
      <div class="row">
        <h1>{siteName(host)}</h1>
        {readiness && <p class="readiness"><ReadinessBadge readiness={readiness} /></p>}
        {site && <p class="state" role="status"><SiteHealth traffic={site.traffic} partial={!!site.missing?.length} /></p>}
        <div class="actions">
          <WindowChoice />
          {editable && !inMaintenance && <button type="button" onClick={() => setParameter("maintenance", "start")}>Start maintenance</button>}
          {editable && <a class="button main" href={link(tenant, "sites", name, main, "edit")}>Edit site</a>}
        </div>
      </div>
      {!readiness && <Trouble error={error} />}
      <NotLive readiness={readiness} />
      {main !== host && <p>This is an alias of <a href={link(tenant, "sites", name, main)}>{main}</a>, and has that site's settings.</p>}
      {inMaintenance && (
        <section class="card note" aria-label="Maintenance">
          <div class="row">
            <p><b>This site is in maintenance.</b> Visitors get its maintenance page, with the status 503, once they have passed any login or allow list.</p>
            {editable && <div class="actions"><button type="button" class="main" onClick={() => setParameter("maintenance", "end")}>End maintenance</button></div>}
          </div>
        </section>
      )}
      {hasDialog && (site || error) && <MaintenanceDialog tenant={tenant} fleet={name} host={main} loaded={settingsOf(site)} action={maintenance} close={closeMaintenance} />}
      {reverting && <RevertDialog tenant={tenant} fleet={name} change={reverting} close={() => setReverting(undefined)} done={finishRevert} />}
      {reverted && <Done tenant={tenant} fleet={name} outcome={reverted} dismiss={() => setReverted(undefined)}>Earlier errors still count until they leave the time range.</Done>}
      {site && !awaitsOrder(readiness) && <Incident tenant={tenant} site={site} revert={setReverting} />}
      {site && <><Figures site={site} /><Gaps of={[site]} /><MissingNodes missing={site.missing} /><Facts tenant={tenant} site={site} /></>}
      {site && <><Settings tenant={tenant} site={site} /><Timeline tenant={tenant} site={site} /></>}
      {error?.status !== 404 && (
        <>
          <RecentRequests tenant={tenant} fleet={name} host={host} since={window} />
          {fleet && <Routes tenant={tenant} fleet={fleet} traffic={live.data} site={{ host, window }} />}
        </>
      )}
      <Command text={`ecpctl sites ${word(host)} --fleet ${word(name)}`} />
    </main>
  );
}

/** Names the cause of a site's problems. A rule can fail while the site as a whole is healthy. */
function Incident({ tenant, site, revert }: { tenant: string; site: Site; revert: (change: SiteHistoryEntry) => void }) {
  const { traffic: t, rules = [], backends, last_change: last } = site;
  const failing = rules.length > 1 ? rules.filter((r) => severity(r.traffic.health)) : [], problems = backends.filter((b) => b.problem);
  if (!severity(t.health) && !failing.length && !problems.length) return null;
  return (
    <section class={`card attention incident ${t.health}`} aria-label="Problems">
      {severity(t.health) > 0 && t.reason && <p><b><Advice text={t.reason} /></b></p>}
      {failing.slice(0, mostRules).map((r) => (
        <p><HealthBadge health={r.traffic.health} /> <code>{[r.match, ...r.conditions ?? []].join(", ")}</code>{r.traffic.reason && `: ${r.traffic.reason}`}</p>
      ))}
      {failing.length > mostRules && <p>and {count(failing.length - mostRules, "other rule")}</p>}
      {problems.map((b) => <p key={b.cluster}><Advice text={b.problem!} /></p>)}
      {last && <p>Last change before the failure: <ChangeText change={last} />.</p>}
      {last && <RevertOffer tenant={tenant} fleet={site.fleet} change={last} open={() => revert(last)} />}
    </section>
  );
}

function Figures({ site: { traffic: t } }: { site: Site }) {
  const tile = (name: string, value: string, about: string) => <div class="card"><dt>{name}</dt><dd>{value}</dd><dd><small>{about}</small></dd></div>;
  if (t.health === "no_data") return t.logged_failures ? <p>The request log has {count(t.logged_failures, "failure")} in this time range.</p> : null;
  return (
    <dl class="figures">
      {tile("Requests", `${figure(t.requests_per_second)}/s`, `${t.requests.toLocaleString("en")} in total`)}
      {tile("Errors", percent(t, t.error_percent), "5xx, cut off, gRPC")}
      {tile("Client errors", percent(t, t.client_error_percent), "4xx")}
      {tile("Slow", percent(t, t.slow_percent ?? (t.partial ? undefined : 0)), "1 s or more")}
      {tile("Latency p50", duration(t.p50_ms), "whole response")}
      {tile("Latency p99", duration(t.p99_ms), "whole response")}
    </dl>
  );
}

function Facts({ tenant, site: s }: { tenant: string; site: Site }) {
  const fleet = (...tab: string[]) => link(tenant, "fleets", s.fleet, ...tab), traffic = useClusters(tenant, s.fleet, s.backends.map((b) => b.cluster));
  return (
    <dl class="card properties">
      <div><dt>URLs</dt><dd>{s.urls.map((url) => <div key={url}>{/^https?:\/\/[^*]+$/.test(url) ? <a href={url} target="_blank" rel="noreferrer">{url}</a> : url}</div>)}</dd></div>
      <div>
        <dt>Backends</dt>
        <dd>
          {s.backends.map((b) => (
            <div key={b.cluster}>
              <Backend backend={b} most={mostAddresses} /> {b.service && <small><a href={link(tenant, "services", b.service)}>service {b.service}</a></small>}{" "}
              <BackendHealth tenant={tenant} traffic={traffic} cluster={b.cluster} />
              {b.traffic && <div><small>{responses(b.traffic)}</small></div>}
            </div>
          ))}
          {s.more_backends ? <small>and {count(s.more_backends, "other backend")}</small> : !s.backends.length && "none"}
        </dd>
      </div>
      <div>
        <dt>Certificate</dt>
        <dd><Certificate site={s} />{s.certificate && <div><a href={s.certificate.expires ? link(tenant, "secrets", s.certificate.secret) : link(tenant, "certificates")}>{s.certificate.secret}</a></div>}</dd>
      </div>
      <div>
        <dt>Protection</dt>
        <dd><Protection site={s} /></dd>
      </div>
      <div>
        <dt>Configuration</dt>
        <dd>
          {s.source === "raw" ? <a href={fleet("config")}>Envoy resources</a> : <a href={query(fleet("documents"), { search: s.host.replace(/^:/, "") })}>Documents</a>} of
          fleet <a href={fleet()}>{s.fleet}</a>
        </dd>
      </div>
    </dl>
  );
}

/** Describes one side of a split. */
function responses({ requests, errors, client_errors, shared }: SiteBackendTraffic): string {
  const share = (n: number) => `${figure(100 * n / requests)}%`;
  if (!requests) return "no requests";
  return `${count(requests, "request")}, ${share(errors)} 5xx, ${share(client_errors)} 4xx${shared ? ", including those of other sites" : ""}`;
}

/** Marks a backend with problems. Envoy only counts its unhealthy addresses; agents name them. */
function BackendHealth({ tenant, traffic, cluster }: { tenant: string; traffic?: FleetTraffic; cluster: string }) {
  const { hosts, health } = traffic?.clusters.find((c) => c.name === cluster) ?? {};
  return (
    <>
      {hosts && hosts.healthy < hosts.total ? <Badge state="unhealthy">{hosts.total - hosts.healthy} of {hosts.total} unhealthy</Badge>
        : severity(health) > 0 && <HealthBadge health={health} />}
      {unhealthyOf(traffic, cluster).slice(0, mostAddresses).map((h) => <div key={h.address}><code>{h.address}</code> <Unhealthy tenant={tenant} report={h} /></div>)}
    </>
  );
}
