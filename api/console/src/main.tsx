// The frame of all pages, and which page an address shows.
import { render } from "preact";
import { useEffect } from "preact/hooks";
import { Agents } from "./machines/agents";
import { checkHealth, hasRole, me, path } from "./client/api";
import { AuditPage } from "./cluster/audit";
import { ChangePage } from "./changes/change";
import { ClusterPage } from "./cluster/cluster";
import { ConnectionBanner, NotAdmitted } from "./session/connection";
import { Events } from "./cluster/events";
import { Expiries } from "./secrets/expiries";
import { EditSite, NewSite } from "./sites/expose";
import { WrittenFindings } from "./components/findings";
import { FleetPage } from "./fleets/fleet";
import { Fleets } from "./fleets/fleets";
import { follow, useData } from "./client/live";
import { Expired, Login, NoAccount, NoRole } from "./session/login";
import { Overview } from "./overview/overview";
import { ProxiesPage } from "./proxies/proxies";
import { ProxyPage } from "./proxies/proxy";
import { Reports } from "./reports/reports";
import { Requests } from "./sites/requests";
import { go, link, parameters, route } from "./client/route";
import { SecretPage, Secrets } from "./secrets/secrets";
import { ServicePage } from "./services/service";
import { Services } from "./services/services";
import { expired, locked, resume, sessionToken, signOut, token, viaEcpctl } from "./session/session";
import { SitePage } from "./sites/site";
import { Sites } from "./sites/sites";
import { SourcePage, Sources } from "./services/sources";
import type { TenantList, Whoami } from "./wire";

function Root() {
  return <>{expired.value && <Expired />}<App /></>;
}

function App() {
  const { data: user, error, reload } = useData<Whoami>(path("whoami"));
  useEffect(() => { reload(); }, [sessionToken.value]);
  const [tenant = "", page = "overview", name = "", part = "", action = ""] = route.value;
  useEffect(() => {
    me.value = user;
    if (user?.grants.length && !tenant) go(link(user.tenant === "*" ? "default" : user.tenant, "overview"));
  }, [user, tenant]);
  // Who may see only some fleets of the tenant has no stream of all its events; pages then ask again and again.
  const seesAll = user?.grants.some((g) => !g.fleet && (!g.tenant || g.tenant === tenant));
  useEffect(() => (seesAll && tenant ? follow(tenant) : undefined), [seesAll, tenant, token.value]);
  // In a narrow window, the list of pages scrolls sideways.
  useEffect(() => { document.querySelector("header [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" }); }, [page, !user]);
  if (locked.value) return viaEcpctl ? <NotAdmitted /> : <Login />;
  if (!user && error && error.status !== 401) return <NoAccount error={error} />;
  if (user && !user.grants.length) return <NoRole user={user} />;
  if (!tenant || !user) return null;
  return (
    <>
      <header>
        <a class="skip" href={location.hash} onClick={skipToContent}>Skip to content</a>
        <a class="brand" aria-label="envoy-control-plane" href={link(tenant, "overview")}><img src="/console/icon.svg" alt="" /><span>envoy-control-plane</span></a>
        <nav aria-label="Pages">
          <Tab tenant={tenant} to="overview" now={page}>Overview</Tab>
          <Tab tenant={tenant} to="sites" now={page.replace("new-site", "sites")}>Sites</Tab>
          <Tab tenant={tenant} to="requests" now={page}>Requests</Tab>
          <Tab tenant={tenant} to="fleets" now={page}>Fleets</Tab>
          <Tab tenant={tenant} to="agents" now={page}>Agents</Tab>
          <Tab tenant={tenant} to="services" now={page}>Services</Tab>
          <Tab tenant={tenant} to="sources" now={page}>Sources</Tab>
          <Tab tenant={tenant} to="secrets" now={page}>Secrets</Tab>
          <Tab tenant={tenant} to="certificates" now={page}>Certificates</Tab>
          <Tab tenant={tenant} to="events" now={page}>Events</Tab>
          <Tab tenant={tenant} to="reports" now={page}>Reports</Tab>
          {hasRole("admin", tenant) && <Tab tenant={tenant} to="audit" now={page}>Audit</Tab>}
          <Tab tenant={tenant} to="cluster" now={page}>Cluster</Tab>
          {user.grafana && <a href={user.grafana + "/d/envoy-control-fleets"} target="_blank" rel="noreferrer">Grafana</a>}
        </nav>
        <Tenants now={tenant} />
        <div class="account">
          {user.cluster_id && <small class="identity">cluster {user.trust_domain ? <><b>{user.trust_domain}</b> ({user.cluster_id})</> : user.cluster_id}</small>}
          {viaEcpctl && <small class="identity">{user.name || user.subject}, through ecpctl</small>}
          {token.value && !viaEcpctl && <button type="button" class="quiet" onClick={signOut}>Sign out {user.name || user.subject}</button>}
        </div>
      </header>
      <ConnectionBanner />
      <WrittenFindings key={tenant} />
      <Page key={page + "/" + name} tenant={tenant} page={page} name={name} part={part} action={action} />
    </>
  );
}

/** The fragment of the URL selects the page, so it cannot also name the link's target. */
function skipToContent(e: Event) {
  e.preventDefault();
  const main = document.querySelector("main");
  main?.setAttribute("tabindex", "-1");
  main?.focus();
}

function Page({ tenant, page, name, part, action }: { tenant: string; page: string; name: string; part: string; action: string }) {
  if (page === "overview") return <Overview key={tenant} tenant={tenant} />;
  if (page === "proxies" && !name) return <ProxiesPage tenant={tenant} />;
  if (page === "sites" && part && action === "edit") return <EditSite key={`${tenant}/${part}`} tenant={tenant} fleet={name} host={part} />;
  if (page === "sites" && part) return <SitePage key={part} tenant={tenant} fleet={name} host={part} />;
  if (page === "new-site") return <NewSite key={tenant} tenant={tenant} />;
  if (page === "requests") return <Requests tenant={tenant} />;
  if (page === "cluster") return <ClusterPage />;
  if (page === "agents") return <Agents tenant={tenant} />;
  if (page === "audit") return <AuditPage tenant={tenant} />;
  if (page === "events") return <Events tenant={tenant} />;
  if (page === "reports") return <Reports tenant={tenant} />;
  if (page === "services") return name ? <ServicePage tenant={tenant} name={name} /> : <Services tenant={tenant} />;
  if (page === "sources") return name ? <SourcePage tenant={tenant} name={name} /> : <Sources tenant={tenant} />;
  if (page === "secrets") return name ? <SecretPage tenant={tenant} name={name} /> : <Secrets tenant={tenant} />;
  if (page === "certificates") return <Expiries tenant={tenant} />;
  if (page === "proxies" && name) return <ProxyPage tenant={tenant} id={name} />;
  if (page === "fleets" && name && part === "change") return <ChangePage key={`${tenant}?${parameters.value}`} tenant={tenant} fleet={name} />;
  if (page === "fleets") return name ? <FleetPage tenant={tenant} name={name} tab={part} /> : <Fleets tenant={tenant} />;
  return <Sites tenant={tenant} />;
}

function Tab({ tenant, to, now, children }: { tenant: string; to: string; now: string; children: string }) {
  return <a href={link(tenant, to)} aria-current={to === now ? "page" : undefined}>{children}</a>;
}

/** Lets people change the tenant, where they see several. */
function Tenants({ now }: { now: string }) {
  const { data } = useData<TenantList>(path("tenants") + "?limit=1000");
  if (!data || data.items.length < 2) return null;
  return (
    <select aria-label="Tenant" value={now} onChange={(e) => go(link(e.currentTarget.value, "overview"))}>
      {data.items.map((t) => <option key={t.name}>{t.name}</option>)}
    </select>
  );
}

setInterval(checkHealth, 5000);
resume().then(() => render(<Root />, document.body));
