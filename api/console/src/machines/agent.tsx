// The facts that a proxy's agent reports about its machine.
import { AgentHealth, DrainButton } from "./drain";
import { backendName } from "../fleets/names";
import { Ago, Badge, count } from "../components/parts";
import { link } from "../client/route";
import { Table } from "../components/table";
import type { Agent, Crash } from "../wire";

const states: Record<string, [string, string]> = {
  online: ["ok", "online"], envoy_down: ["down", "Envoy is not running"], envoy_unresponsive: ["down", "Envoy does not respond"],
  offline: ["disconnected", "offline"],
};

export function AgentState({ agent: { state } }: { agent: Agent }) {
  const [look, text] = states[state] ?? [state, state];
  return <Badge state={look}>{text}</Badge>;
}

export function AgentView({ agent: a, reload }: { agent: Agent; reload: () => void }) {
  const { facts, last_crash: crash } = a;
  const envoy = facts?.envoy;
  return (
    <section aria-label="Machine">
      <div class="row"><h2>Machine</h2><div class="actions"><DrainButton agent={a} done={reload} /></div></div>
      {facts?.problems?.map((problem) => <p key={problem} class="trouble">{problem}</p>)}
      {envoy?.from_cache && <p class="trouble">Envoy is serving the cached configuration and has not reached a node.</p>}
      <dl class="facts">
        <dt>State</dt><dd><AgentState agent={a} />{a.version && `, ecp-agent ${a.version}`}</dd>
        <dt>Health</dt><dd><AgentHealth agent={a} /></dd>
        <dt>Joined</dt><dd><Ago at={a.joined_at} /> with token {a.join_token}{a.ephemeral && " (ephemeral)"}</dd>
        <dt>Last contact</dt><dd><Ago at={a.last_contact} />{a.node && ` from ${a.peer} to ${a.node}`}</dd>
        {envoy && <><dt>Envoy</dt><dd>
          {envoy.state || "starting"}, version {a.envoy_version ?? "unknown"}, started <Ago at={envoy.started_at} />, {Math.round(envoy.memory_bytes / 2 ** 20)} MiB of memory
        </dd></>}
        {facts?.installed_envoy_version && <><dt>Installed Envoy</dt><dd>
          {facts.installed_envoy_version}; to switch to it, <a href={link(a.tenant, "fleets", a.fleet, "machines")}>upgrade the fleet</a> or
          run <code>sudo ecp-agent restart</code> on the machine
        </dd></>}
        {facts && <><dt>Cache</dt><dd>{facts.cached_at ? <>revision {facts.cached_revision}, written <Ago at={facts.cached_at} /></> : "none"}</dd></>}
        {crash && <><dt>Last crash</dt><dd>
          <Ago at={crash.at} />: {cause(crash)}{!!facts?.crashes && ` (${count(facts.crashes, "crash", "crashes")} since ecp-agent started)`}
          {crash.log && <pre tabIndex={0}>{crash.log.join("\n")}</pre>}
        </dd></>}
      </dl>
      {envoy?.clusters && (
        <Table>
          <thead><tr><th>Upstream cluster</th><th>Healthy hosts</th><th>Unhealthy hosts</th></tr></thead>
          <tbody>
            {envoy.clusters.map((c) => (
              <tr key={c.name}>
                <td title={c.name}>{backendName(c.name)}</td>
                <td><Badge state={!c.total ? "empty" : c.healthy === c.total ? "healthy" : "unhealthy"}>{c.healthy} of {c.total}</Badge></td>
                <td>{envoy.unhealthy_hosts?.filter((h) => h.cluster === c.name).map((h) => <div key={h.address}>{h.address} <small>{h.reason}</small></div>)}</td>
              </tr>
            ))}
          </tbody>
        </Table>
      )}
      {facts?.truncated && <p><small>These lists are shortened; unhealthy clusters come first.</small></p>}
    </section>
  );
}

/** Describes why Envoy exited. */
export function cause(crash: Crash): string {
  if (crash.hang) return `killed because of a hung ${crash.hang.replaceAll("_", " ")}`;
  if (crash.oom_killed) return "out of memory (OOM kill)";
  if (crash.signal) return `signal ${crash.signal}`;
  return crash.exit_code === undefined ? "cause unknown" : `exit code ${crash.exit_code}`;
}
