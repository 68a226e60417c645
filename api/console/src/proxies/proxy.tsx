// One proxy: what it should have, what it has, and what it rejects.
import { useEffect } from "preact/hooks";
import { AgentView } from "../machines/agent";
import { mayChange, path, send } from "../client/api";
import { useData } from "../client/live";
import { Ago, Badge, Button, Command, Trouble, useTitle, word } from "../components/parts";
import { ProxyState } from "./proxies";
import { ProxyHistory } from "./proxyhistory";
import { duration } from "../reports/reportparts";
import { link } from "../client/route";
import type { Proxy, ProxyConfig, ProxyRestart, ResourceConfig } from "../wire";
import { toYAML } from "../components/yaml";
import { formatDateTime } from "../components/time";

export function ProxyPage({ tenant, id }: { tenant: string; id: string }) {
  useTitle(`${id} · Proxies`);
  const base = path("tenants", tenant, "proxies", id);
  const waits = (p: Proxy) => p.status === "connected" && p.sync === "pending";
  const { data: p, error, reload } = useData<Proxy>(base, { busy: waits });
  const { data: config, error: unknown } = useData<ProxyConfig>(base + "/config", { fleet: p?.fleet, busy: () => !!p && waits(p) });
  const polls = !!(p?.agent || p?.restarts || p?.restart_role);
  useEffect(() => { // an agent's reports, restarts and most roles cause no events
    if (!polls) return;
    const timer = setInterval(reload, 10_000);
    return () => clearInterval(timer);
  }, [polls, reload]);
  if (!p) return <main><h1>{id}</h1><Trouble error={error} />{error?.status === 404 && <ProxyHistory tenant={tenant} id={id} />}</main>;
  const rejections = Object.entries(p.types).filter(([, t]) => t.rejected);
  const problem = rejections.length ? undefined : p.problem;
  const retry = async () => { await send("POST", base + "/retry"); reload(); };
  return (
    <main>
      <div class="row"><h1>{p.id}</h1><ProxyState proxy={p} brief={!!problem} /></div>
      {problem && <div class="trouble" role="alert"><p>{problem.detail}</p><p>Next step: {problem.next}</p></div>}
      {rejections.length > 0 && (
        <section class="card attention" aria-label="Rejections">
          <h2>Rejected configuration</h2>
          {rejections.map(([type, { rejected }]) => <div key={type}><p>{type}, <Ago at={rejected!.at} /></p><pre>{rejected!.detail}</pre></div>)}
          {mayChange(tenant, p.fleet) && <div class="actions"><Button work={retry}>Resend</Button></div>}
          <Command text={`ecpctl proxies retry ${word(id)}`} />
        </section>
      )}
      <dl class="facts">
        <dt>Fleet</dt><dd><a href={link(tenant, "fleets", p.fleet)}>{p.fleet}</a></dd>
        <dt>Revision</dt><dd>{p.revision || "none"}{p.due !== p.revision && ` (desired: ${p.due})`}</dd>
        {p.restart_role && <><dt>Role</dt><dd>{p.restart_role.detail} (decided <Ago at={p.restart_role.since} />)</dd></>}
        {p.restarts && <><dt>Restarts</dt><dd>{p.restarts.map((r, i) => <RestartView key={i} restart={r} />)}</dd></>}
        <dt>Build</dt><dd>{p.build || "–"}</dd>
        <dt>Locality</dt><dd>{[p.locality?.region, p.locality?.zone, p.locality?.sub_zone].filter(Boolean).join(", ") || "–"}</dd>
        <dt>Labels</dt><dd>{Object.entries(p.labels).map(([k, v]) => `${k}=${v}`).join(", ") || "–"}</dd>
        <dt>Streams</dt><dd>{p.streams.map((s) => <div key={s.peer}>from {s.peer} to {s.node}, <Ago at={s.since} /></div>)}{!p.streams.length && "none"}</dd>
        {p.certificate_expiry && <><dt>Certificate</dt><dd>expires {formatDateTime(p.certificate_expiry)}</dd></>}
        <dt>First seen</dt><dd><Ago at={p.first_seen} /></dd>
        <dt>Traffic</dt><dd><a href={`${link(tenant, "fleets", p.fleet, "traffic")}?proxy=${encodeURIComponent(id)}`}>requests, errors and latency</a></dd>
      </dl>
      {p.agent && <AgentView agent={p.agent} reload={reload} />}
      <ProxyHistory tenant={tenant} id={id} fleet={p.fleet} />
      <section aria-label="Configuration">
        <h2>Configuration</h2>
        <Trouble error={unknown} />
        <ul class="tree">
          {config && [...config.streams.flatMap((s) => s.types), ...(config.types ?? [])].flatMap(({ type, resources }) => (
            resources.map((r) => <ResourceView key={type + r.name} type={type} resource={r} />)
          ))}
        </ul>
      </section>
      <Command text={`ecpctl proxies config ${word(id)}`} />
    </main>
  );
}

function RestartView({ restart: r }: { restart: ProxyRestart }) {
  const uptime = duration(Math.max(1, r.uptime_seconds) * 1000);
  return <div><Ago at={r.at} />, {r.crashed && "crashed "}after running for about {uptime}{r.revision > 0 && `, on revision ${r.revision}`}</div>;
}

function ResourceView({ type, resource: r }: { type: string; resource: ResourceConfig }) {
  return (
    <li><details>
      <summary>{type} <b>{r.name}</b> <Badge state={r.status}>{r.status.replace("_", " ")}</Badge>
        {r.status === "rejected" && r.acked && <small> still using the previous version</small>}
      </summary>
      {r.rejected && <p class="trouble">{r.rejected.detail}</p>}
      {r.resource !== undefined && <pre tabIndex={0}>{toYAML(r.resource)}</pre>}
    </details></li>
  );
}
