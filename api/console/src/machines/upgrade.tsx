// The Envoy versions of a fleet's machines, and the upgrade that switches them to the installed one.
import { useState } from "preact/hooks";
import { collect, mayChange, path, Problem, query, send } from "../client/api";
import { Field, useDraft, useSubmit } from "../components/form";
import { useData } from "../client/live";
import { Ago, Badge, Button, Command, count, Panel, Trouble, word } from "../components/parts";
import { link } from "../client/route";
import { Rows } from "../components/rows";
import type { Agent, Upgrade, UpgradeMachine } from "../wire";

const looks: Record<string, string> = {
  running: "Progressing", restarting: "Progressing", succeeded: "ok", upgraded: "ok", failed: "Failed", cancelled: "Paused", skipped: "absent", pending: "idle",
};

/** The machines that need attention come first, because the table shows only the first rows. */
const urgency = ["failed", "restarting", "skipped", "pending", "upgraded"];

const readVersions = collect(({ envoy_version, installed_envoy_version }: Agent) => ({ running: envoy_version, installed: installed_envoy_version }));
type Versions = Awaited<ReturnType<typeof readVersions>>;

const restarting = (u: Upgrade) => u.machines.some((m) => m.state === "restarting");

/** Counts the machines of each version, the most common first. */
function tally(versions: (string | undefined)[]): [string, number][] {
  const counts = new Map<string, number>();
  for (const version of versions) counts.set(version || "unknown", (counts.get(version || "unknown") ?? 0) + 1);
  return [...counts].sort((a, b) => b[1] - a[1] || a[0].localeCompare(b[0]));
}

function useUpgrade(tenant: string, fleet: string) {
  const base = path("tenants", tenant, "fleets", fleet, "upgrade");
  return { base, ...useData<Upgrade>(base, { fleet, kinds: /^upgrade_/, busy: (u) => u.state === "running" || restarting(u) }) };
}

function Title({ u }: { u: Upgrade }) {
  return <>{u.reverts ? `Revert from Envoy ${u.reverts} to ${u.to}` : `Upgrade to Envoy ${u.to}`}</>;
}

/** Points to an upgrade that is running or has failed. */
export function UpgradeNotice({ tenant, fleet }: { tenant: string; fleet: string }) {
  const { data: u } = useUpgrade(tenant, fleet);
  if (u?.state !== "running" && u?.state !== "failed") return null;
  return <p><Badge state={looks[u.state]!}>{u.state}</Badge> <a href={link(tenant, "fleets", fleet, "machines")}><Title u={u} /></a>{u.reason && `: ${u.reason}`}</p>;
}

export function UpgradePanel({ tenant, fleet }: { tenant: string; fleet: string }) {
  const { base, data: u, error, reload } = useUpgrade(tenant, fleet);
  // An agent's reports cause no events.
  const versions = useData<Versions>(query(path("tenants", tenant, "agents"), { fleet, limit: 1000 }), { fleet, kinds: /^(upgrade|agent)_/, every: 10_000, read: readVersions });
  const [asked, setAsked] = useState<"start" | "revert">();
  const machines = versions.data?.items ?? [];
  if (!u && !machines.length) return <Trouble error={error?.code === "no_upgrade" ? undefined : error} />;
  const running = tally(machines.map((m) => m.running)), installed = tally(machines.map((m) => m.installed));
  const list = (counts: [string, number][]) => counts.map(([version, n]) => `${version} on ${count(n, "machine")}`).join(", ") || "–";
  const offered = tally(machines.filter((m) => m.installed && m.installed !== "unknown" && m.installed !== m.running).map((m) => m.installed)).map(([version]) => version);
  const idle = !u || u.state !== "running" && !restarting(u);
  const unfinished = u?.state === "failed" || u?.state === "cancelled";
  const revertible = u?.machines.some((m) => (u.reverts ? m.state !== "upgraded" : m.state === "failed" || m.state === "upgraded"));
  const done = () => { setAsked(undefined); reload(); };
  return (
    <section class="card" aria-label="Envoy upgrade">
      <div class="row">
        <h2>Envoy versions</h2>
        {mayChange(tenant, fleet) && (
          <div class="actions">
            {idle && <button type="button" class={offered.length && !unfinished ? "main" : ""} aria-haspopup="dialog" onClick={() => setAsked("start")}>Upgrade Envoy</button>}
            {idle && revertible && <button type="button" aria-haspopup="dialog" onClick={() => setAsked("revert")}>Revert upgrade</button>}
            {(u?.state === "running" || u?.state === "failed") && (
              <Button work={() => send("POST", base + "/cancel").then(reload)}>{u.state === "failed" ? "Dismiss" : u.reverts ? "Cancel revert" : "Cancel upgrade"}</Button>
            )}
          </div>
        )}
      </div>
      <dl class="facts"><dt>Running</dt><dd>{list(running)}</dd><dt>Installed</dt><dd>{list(installed)}</dd></dl>
      <Trouble error={error?.code === "no_upgrade" ? versions.error : error ?? versions.error} />
      {u && <Progress tenant={tenant} u={u} />}
      {u && <Command text={`ecpctl upgrades status --fleet ${word(fleet)}`} />}
      {asked && (
        <Panel title={asked === "start" ? `Upgrade Envoy in ${fleet}` : `Revert the upgrade of ${fleet}?`} dismiss="Cancel" close={() => setAsked(undefined)}>
          <StartForm base={base} revert={asked === "revert" ? u : undefined} offered={offered} done={done} />
        </Panel>
      )}
    </section>
  );
}

function Progress({ tenant, u }: { tenant: string; u: Upgrade }) {
  const name = (state: string) => (state === "upgraded" && u.reverts ? "reverted" : state);
  const total = u.machines.length, finished = u.machines.filter((m) => m.state === "upgraded").length;
  const sorted = [...u.machines].sort((a, b) => urgency.indexOf(a.state) - urgency.indexOf(b.state));
  return (
    <>
      <div class="row">
        <h3><Title u={u} /></h3>
        <span role="status"><Badge state={looks[u.state]!}>{u.state}</Badge></span>
        <small>by {u.by}, <Ago at={u.started} /></small>
      </div>
      {u.reason && <p class={u.state === "failed" ? "trouble" : ""}>{u.reason}</p>}
      <div>
        {finished} of {count(total, "machine")} {name("upgraded")}{u.waves > 0 && `; wave ${u.wave} of ${u.waves}`}
        <progress max={total || 1} value={finished} aria-label={`Machines ${name("upgraded")}`} />
      </div>
      <Rows all={sorted} head={<><th>Machine</th><th>Zone</th><th>Wave</th><th>State</th></>}>
        {(m: UpgradeMachine) => (
          <tr key={m.id}>
            <td><a href={link(tenant, "proxies", m.id)}>{m.id}</a></td>
            <td>{m.zone || "–"}</td>
            <td>{m.wave || "–"}</td>
            <td><Badge state={looks[m.state]!}>{name(m.state)}</Badge>{m.detail && <small class="reason" title={m.detail}>{m.detail}</small>}</td>
          </tr>
        )}
      </Rows>
    </>
  );
}

/** Starts an upgrade, or the revert of one. offered has the installed versions that some machine does not run yet. */
function StartForm({ base, revert, offered, done }: { base: string; revert?: Upgrade; offered: string[]; done: () => void }) {
  const { draft, bind } = useDraft({ to: offered[0] ?? "", batch: "20%", bake: "30s" });
  const [skipFor, setSkipFor] = useState<string>(); // consent to skipping machines holds for one version
  const [to, batch, bake] = [draft.to.trim(), draft.batch.trim(), draft.bake.trim()], partial = skipFor === to;
  const { busy, error, onSubmit } = useSubmit(() => (revert ? send("POST", base + "/revert", { batch, bake }) : send("POST", base, { to, batch, bake, partial })).then(done));
  const notReady = error instanceof Problem && error.code === "machines_not_ready";
  return (
    <form class="form" onSubmit={onSubmit}>
      <p>
        {revert ? `Each machine that was switched to Envoy ${revert.reverts ?? revert.to} returns to the copy that it kept.` : "Each machine switches to the Envoy that is installed on it."}
        {" "}One machine goes first, then one zone at a time. The first failure stops the remaining machines.
      </p>
      {!revert && <>
        <Field label="Version" hint="Install it first. Repeating a stopped upgrade continues it.">{(control) => <input {...control} {...bind("to")} list="installed" required />}</Field>
        <datalist id="installed">{offered.map((version) => <option key={version} value={version} />)}</datalist>
      </>}
      <Field label="Batch" hint="The largest wave: a number of machines, or a share of the fleet.">{(control) => <input {...control} {...bind("batch")} required />}</Field>
      <Field label="Bake time" hint="How long a machine judges the Envoy that it starts.">{(control) => <input {...control} {...bind("bake")} required />}</Field>
      <Trouble error={error} />
      {!revert && (notReady || partial) && (
        <label><input type="checkbox" name="partial" checked={partial} onChange={() => setSkipFor(partial ? undefined : to)} /> Skip the machines that are not ready</label>
      )}
      <div class="actions"><button class="main" disabled={busy}>{revert ? "Start revert" : "Start upgrade"}</button></div>
    </form>
  );
}
