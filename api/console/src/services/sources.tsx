// The sources of a tenant: registries that the leader follows for the endpoints of services.
import { useState } from "preact/hooks";
import { mayChange, path, send } from "../client/api";
import { useData } from "../client/live";
import { Ago, Badge, Button, Command, few, Trouble, useTitle, word } from "../components/parts";
import { link } from "../client/route";
import { Rows } from "../components/rows";
import type { Source, SourceList, SourceServiceStatus } from "../wire";

const kinds = /^(source|endpoints)_/;

const registries = ["consul", "kubernetes", "dns", "http", "nomad"];

export function Sources({ tenant }: { tenant: string }) {
  useTitle("Sources");
  const { data, error } = useData<SourceList>(path("tenants", tenant, "sources") + "?limit=100", { kinds });
  return (
    <main>
      <h1>Sources</h1>
      <Trouble error={error} />
      {data && !data.items.length && <p class="empty">No service discovery sources yet. Create one with <code>ecpctl sources apply</code>.</p>}
      <Rows all={data?.items ?? []} more={!!data?.next} head={<><th>Source</th><th>Kind</th><th>State</th><th>Services</th><th>Endpoints</th><th>Since</th><th>Reason</th></>}>
        {(s) => (
          <tr key={s.name}>
            <td><a href={link(tenant, "sources", s.name)}>{s.name}</a></td>
            <td>{kindOf(s)}</td>
            <td><Badge state={s.status.state} /></td>
            <td>{s.status.services.length}</td>
            <td>{s.status.services.reduce((n, x) => n + x.endpoints, 0)}</td>
            <td><Ago at={s.status.since} /></td>
            <td><span class="reason">{s.status.detail || few(s.status.services.filter((x) => x.detail).map((x) => `${x.name}: ${x.detail}`))}</span></td>
          </tr>
        )}
      </Rows>
      <Command text="ecpctl sources" />
    </main>
  );
}

export function SourcePage({ tenant, name }: { tenant: string; name: string }) {
  useTitle(`${name} · Sources`);
  const base = path("tenants", tenant, "sources", name);
  // That a source has answered is no event.
  const { data: s, error, reload } = useData<Source>(base, { kinds, busy: () => true });
  if (!s) return <main><h1>{name}</h1><Trouble error={error} /></main>;
  const { state, detail, since, answered, services } = s.status;
  return (
    <main>
      <div class="row"><h1>{name}</h1><span>{kindOf(s)}</span></div>
      <Trouble error={error} />
      <dl class="facts">
        <dt>State</dt><dd><Badge state={state} /> {detail}</dd>
        <dt>Since</dt><dd><Ago at={since} /></dd>
        <dt>Last response</dt><dd><Ago at={answered} /></dd>
        <dt>Last change</dt><dd><Ago at={s.at} /> by {s.by}</dd>
      </dl>
      {services.some(keeps) && mayChange(tenant) && <Release base={base} done={reload} />}
      <Rows all={[...services].sort((a, b) => Number(!!b.detail) - Number(!!a.detail))} head={<><th>Service</th><th>State</th><th>Endpoints</th><th>Reason</th></>}>
        {(x) => (
          <tr key={x.name}>
            <td><a href={link(tenant, "services", x.name)}>{x.name}</a></td>
            <td><Badge state={x.state} /></td>
            <td>{x.endpoints}</td>
            <td>{x.detail || "–"}</td>
          </tr>
        )}
      </Rows>
      <Command text={`ecpctl sources ${word(name)}`} />
    </main>
  );
}

/** Asks before services lose endpoints. */
function Release({ base, done }: { base: string; done: () => void }) {
  const [asked, ask] = useState(false);
  const release = async () => {
    await send("POST", base + "/release");
    ask(false);
    done();
  };
  return (
    <>
      <div class="actions"><button type="button" onClick={() => ask(true)}>Release stale endpoints</button></div>
      {asked && (
        <section class="card" aria-label="Release stale endpoints">
          <h2>Are these endpoints really gone?</h2>
          <p>Endpoints that the source no longer reports will be removed from all proxies immediately. Proxies return 503 for a service without endpoints.</p>
          <p>A registry also reports no endpoints if it has lost its data or the credential lacks read permission. Rule out these causes first.</p>
          <div class="actions">
            <Button kind="danger" work={release}>Yes, remove them</Button>
            <button type="button" onClick={() => ask(false)}>Cancel</button>
          </div>
        </section>
      )}
    </>
  );
}

/** Reports whether a service has endpoints that its source does not name any more. */
function keeps({ state, endpoints }: SourceServiceStatus): boolean { return endpoints > 0 && (state === "empty" || state === "held"); }

function kindOf(s: Source): string { return registries.find((kind) => kind in s) ?? "?"; }
