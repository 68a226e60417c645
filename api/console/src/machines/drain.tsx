// Takes a machine out of its load balancer, and puts it back.
import { useState } from "preact/hooks";
import { mayChange, path, Problem, query, send } from "../client/api";
import { Field, useDraft, useSubmit } from "../components/form";
import { useData } from "../client/live";
import { Ago, Badge, Button, Command, Panel, Trouble, word } from "../components/parts";
import type { Agent } from "../wire";

const looks: Record<string, string> = { serving: "ok", starting: "starting", draining: "Progressing", drained: "Paused" };

const agentPath = (a: Agent) => path("tenants", a.tenant, "agents", a.id);

/** The health that a machine reports, and the request to drain it, which the machine may not have received yet. */
export function AgentHealth({ agent: { health, drain } }: { agent: Agent }) {
  return (
    <>
      {health ? <Badge state={looks[health] ?? health}>{health}</Badge> : "–"}
      {drain && <small class="reason" title={drain.message}>drain requested by {drain.by} <Ago at={drain.at} />{drain.message && `: ${drain.message}`}</small>}
    </>
  );
}

export function DrainButton({ agent, done }: { agent: Agent; done: () => void }) {
  const [asking, setAsking] = useState(false);
  if (!mayChange(agent.tenant, agent.fleet)) return null;
  if (agent.drain) return <Button work={() => send("DELETE", agentPath(agent) + "/drain").then(done)}>Undrain</Button>;
  return (
    <>
      <button type="button" aria-label={`Drain ${agent.id}`} aria-haspopup="dialog" onClick={() => setAsking(true)}>Drain</button>
      {asking && (
        <Panel title={`Drain ${agent.id}?`} dismiss="Cancel" close={() => setAsking(false)}>
          <DrainForm agent={agent} done={() => { setAsking(false); done(); }} />
        </Panel>
      )}
    </>
  );
}

function DrainForm({ agent, done }: { agent: Agent; done: () => void }) {
  const { draft, bind } = useDraft({ message: "" });
  const [force, setForce] = useState(false);
  const health = useData<Agent>(agentPath(agent), { once: true }).data?.facts?.health;
  const { busy, error, onSubmit } = useSubmit(() => send("POST", query(agentPath(agent) + "/drain", { message: draft.message, force })).then(done));
  return (
    <form class="form" onSubmit={onSubmit}>
      <p>The machine's health URL starts to fail, so that load balancers stop sending it traffic. Envoy keeps serving the requests that still arrive. This lasts until you undrain it, also across reboots.</p>
      {health && !health.address && <p role="status"><Badge state="absent">Warning</Badge> This machine has joined without <code>--health-address</code>, so its load balancer may not notice.</p>}
      <Field label="Reason">{(control) => <input {...control} {...bind("message")} required />}</Field>
      <Trouble error={error} />
      {(force || error instanceof Problem && error.code === "last_machine") && (
        <label><input type="checkbox" name="force" checked={force} onChange={() => setForce(!force)} /> Drain it although the fleet may stop serving</label>
      )}
      <div class="actions"><button class="danger" disabled={busy}>Drain machine</button></div>
      <Command text={`ecpctl agents drain ${word(agent.id)} -m ${word(draft.message || "REASON")}`} />
    </form>
  );
}
