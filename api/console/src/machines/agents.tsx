// The machines that have joined with ecp-agent, and the tokens with which more can join.
import { useState } from "preact/hooks";
import { useTokenCreation } from "../access/newtoken";
import { AgentState, cause } from "./agent";
import { collect, hasRole, path, query, send } from "../client/api";
import { AgentHealth, DrainButton } from "./drain";
import { Field, useDraft, useSubmit } from "../components/form";
import { takeFocus } from "../shell/focus";
import { useData } from "../client/live";
import { Ago, Badge, Button, Command, count, Pager, Panel, Trouble, usePages, useTitle, word } from "../components/parts";
import { link } from "../client/route";
import { Rows } from "../components/rows";
import { formatDateTime } from "../components/time";
import type { AgentList, FleetList, JoinToken, JoinTokenCreated, JoinTokenList } from "../wire";

const readTokens = collect((t: JoinToken) => t);

export function Agents({ tenant }: { tenant: string }) {
  useTitle("Machines");
  const admin = hasRole("admin", tenant), [adding, setAdding] = useState(false);
  const tokens = useData<JoinTokenList>(admin ? path("tenants", tenant, "join-tokens") + "?limit=1000" : "", { kinds: /^(join_token|agent)_/, read: readTokens });
  return (
    <main>
      <div class="row">
        <h1>Machines</h1>
        {admin && <div class="actions"><button type="button" class="main" onClick={() => setAdding(true)}>Create join token</button></div>}
      </div>
      <AgentTable tenant={tenant} />
      <Trouble error={tokens.error} />
      {!!tokens.data?.items.length && <Tokens tenant={tenant} list={tokens.data} reload={tokens.reload} />}
      {adding && <Panel title="Create a join token" close={() => setAdding(false)}><NewToken tenant={tenant} existing={tokens.data?.items ?? []} done={tokens.reload} /></Panel>}
    </main>
  );
}

/** The machines of a fleet, or of the whole tenant. */
export function AgentTable({ tenant, fleet }: { tenant: string; fleet?: string }) {
  const pages = usePages(""), operator = hasRole("operator", tenant, fleet);
  // An agent's reports cause no events.
  const url = query(path("tenants", tenant, "agents"), { fleet, limit: 50, cursor: pages.cursor });
  const { data, error, reload } = useData<AgentList>(url, { fleet, kinds: /^(agent|proxy|upgrade)_/, every: 5000 });
  return (
    <section>
      <Trouble error={error} />
      {data?.items.length === 0 && <p class="empty">No machine has joined yet. With a join token{!hasRole("admin", tenant) && " from an administrator"}, one command turns a Linux machine into a proxy.</p>}
      <Rows class="agents" all={data?.items ?? []} head={<><th>Machine</th><th>State</th><th>Health</th>{!fleet && <th>Fleet</th>}<th>Envoy</th><th>ecp-agent</th><th>Last contact</th>{operator && <th>Action</th>}</>}>
        {(a) => (
          <tr key={a.id}>
            <td><a href={link(tenant, "proxies", a.id)}>{a.id}</a></td>
            <td>
              <AgentState agent={a} />{a.state === "online" && !a.connected && <> <Badge state="disconnected">Envoy is not connected</Badge></>}
              {a.last_crash && <small class="reason">crashed <Ago at={a.last_crash.at} />: {cause(a.last_crash)}</small>}
            </td>
            <td><AgentHealth agent={a} /></td>
            {!fleet && <td><a href={link(tenant, "fleets", a.fleet, "machines")}>{a.fleet}</a></td>}
            <td>
              {a.envoy_version ?? "–"}
              {a.installed_envoy_version && a.installed_envoy_version !== a.envoy_version && <small class="reason">installed: {a.installed_envoy_version}</small>}
            </td>
            <td>{a.version ?? "–"}</td>
            <td><Ago at={a.last_contact} /></td>
            {operator && <td><DrainButton agent={a} done={reload} /></td>}
          </tr>
        )}
      </Rows>
      <Pager pages={pages} next={data?.next} />
      <Command text={"ecpctl agents list" + (fleet ? ` --fleet ${word(fleet)}` : "")} />
    </section>
  );
}

function tokenPath(tenant: string, fleet: string, name: string): string { return path("tenants", tenant, "fleets", fleet, "join-tokens", name); }

function Tokens({ tenant, list, reload }: { tenant: string; list: JoinTokenList; reload: () => void }) {
  return (
    <section aria-label="Join tokens">
      <h2>Join tokens</h2>
      <Rows all={list.items} more={!!list.next} head={<><th>Token</th><th>Fleet</th><th>State</th><th>Used</th><th>Expires</th><th>Created</th><th>Action</th></>}>
        {(t) => (
          <tr key={t.fleet + "/" + t.name}>
            <td>{t.name}</td><td>{t.fleet}</td><td>{t.state}</td>
            <td>{t.used} of {t.uses}</td>
            <td>{formatDateTime(t.expires)}</td>
            <td><Ago at={t.at} /> by {t.by}</td>
            <td><Revoke work={() => send("DELETE", tokenPath(tenant, t.fleet, t.name)).then(reload)} name={t.name} /></td>
          </tr>
        )}
      </Rows>
      <Command text="ecpctl join-tokens list" />
    </section>
  );
}

function Revoke({ name, work }: { name: string; work: () => Promise<unknown> }) {
  const [asking, setAsking] = useState(false);
  return (
    <>
      <button type="button" class="quiet" aria-label={`Revoke ${name}`} onClick={() => setAsking(true)}>Revoke</button>
      {asking && (
        <Panel title={`Revoke the join token ${name}?`} dismiss="Cancel" close={() => setAsking(false)}>
          <p>No more machines can join with it. Those that have joined stay enrolled.</p>
          <div class="actions"><Button kind="danger" work={work}>Revoke token</Button></div>
        </Panel>
      )}
    </>
  );
}

function NewToken({ tenant, existing, done }: { tenant: string; existing: JoinToken[]; done: () => void }) {
  const { draft, bind } = useDraft({ fleet: "", name: "", uses: "1", ttl: "1h" });
  const { data: fleets } = useData<FleetList>(path("tenants", tenant, "fleets") + "?limit=100", { once: true });
  const [created, setCreated] = useState<JoinTokenCreated>();
  const fleet = draft.fleet.trim(), name = draft.name.trim() || fleet;
  const createToken = useTokenCreation<JoinTokenCreated>();
  const { busy, error, onSubmit } = useSubmit(async () => {
    setCreated(await createToken(name, tokenPath(tenant, fleet, name) + "?create=true", { uses: Number(draft.uses), ttl: draft.ttl }));
    done();
  });
  if (created) {
    return (
      <>
        <p role="status" ref={takeFocus} tabIndex={-1}>
          This token admits {count(created.uses, "machine")} to {created.fleet_created && "the new"} fleet <b>{created.fleet}</b> until {formatDateTime(created.expires)}.
          Copy it now: <b>it is shown only once.</b>
        </p>
        <p>Run this on each machine, which must be able to reach {created.xds.join(" or ")}:</p>
        <div class="card"><Command text={`sudo ecp-agent join ${created.token}`} /></div>
      </>
    );
  }
  const replaced = existing.some((t) => t.fleet === fleet && t.name === name && t.state === "active");
  return (
    <form class="form" onSubmit={onSubmit}>
      <Field label="Fleet" hint="A missing fleet is created. The machines get access to the fleet's secrets.">{(control) => <input {...control} {...bind("fleet")} list="fleets" required />}</Field>
      <datalist id="fleets">{fleets?.items.filter((f) => hasRole("admin", tenant, f.name)).map((f) => <option key={f.name} value={f.name} />)}</datalist>
      <Field label="Token name">{(control) => <input {...control} {...bind("name")} placeholder={fleet} />}</Field>
      <Field label="Machines">{(control) => <input {...control} {...bind("uses")} type="number" min={1} required />}</Field>
      <Field label="Valid for">
        {(control) => <select {...control} {...bind("ttl")}><option value="1h">1 hour</option><option value="24h">1 day</option><option value="720h">30 days</option></select>}
      </Field>
      {replaced && <p role="status"><Badge state="absent">Warning</Badge> This revokes the active token {name}. Choose another name to keep it.</p>}
      <Trouble error={error} />
      <div class="actions"><button class="main" disabled={busy}>Create</button></div>
    </form>
  );
}
