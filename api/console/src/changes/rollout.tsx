// How a change spreads over a fleet: its steps, their checks, and what people can do about it.
import { Check } from "lucide-preact";
import { useRef, useState } from "preact/hooks";
import { mayChange, path, send } from "../client/api";
import { type Action, Approval, Confirmation, placeOf, revisions } from "./confirm";
import { awaitsApproval } from "./outcome";
import { showFindings } from "../components/written";
import { useData } from "../client/live";
import { link } from "../client/route";
import { Ago, Badge, Button, Command, count, Trouble, word } from "../components/parts";
import type { Changed, Fleet, Gate, Rollout, RolloutStep } from "../wire";

const open = (r: Rollout) => !r.ended && !r.superseded_by;

const causes: Record<string, string> = {
  rejected: "Envoy rejected the change",
  lost: "proxies disconnected after they received the change",
  restarted: "one proxy kept restarting",
  crashed: "several proxies restarted",
  traffic: "requests failed or slowed down",
  aborted: "an operator aborted the rollout",
};

export function RolloutPanel({ tenant, fleet }: { tenant: string; fleet: Fleet }) {
  const base = path("tenants", tenant, "fleets", fleet.name);
  const { data: r, error, reload } = useData<Rollout>(base + "/rollout", { fleet: fleet.name, busy: (r) => open(r) && fleet.connected > 0 });
  const [asked, setAsked] = useState<Action>();
  const heading = useRef<HTMLHeadingElement>(null);
  if (error?.code === "no_rollout") return null;
  if (!r) return <Trouble error={error} />;
  const act = (what: string) => async () => { showFindings(await send<Changed>("POST", `${base}/rollout/${what}`)); done(); };
  const ask = (action: Action, text: string, kind = "") => (
    <button type="button" class={kind} aria-haspopup="dialog" onClick={() => setAsked(action)}>{text}</button>
  );
  const done = () => {
    setAsked(undefined);
    reload();
    setTimeout(() => heading.current?.focus()); // the button that had the focus is about to disappear
  };
  const spreading = open(r) && !r.spread;
  const last = r.step >= r.steps.length;
  const approval = awaitsApproval(r);
  // While a revision bakes, the fleet's reason has the counts, unless it repeats the finding about a site.
  const showsCounts = r.state === "Progressing" && !r.culprit && !fleet.site_finding;
  const reason = r.reason || (!r.spread || showsCounts) && fleet.reason;
  const operator = mayChange(tenant, fleet.name);
  return (
    <section class="card rollout" aria-label="Rollout">
      <div class="row">
        <h2 ref={heading} tabIndex={-1}>Revision {r.to}{r.from > 0 && <small> (previous: {r.from})</small>}</h2>
        {r.state === "Progressing" && r.spread && <Badge state={r.state}>not yet stable</Badge>}
        {!approval && <small>by {r.by}, <Ago at={r.started} /></small>}
      </div>
      {reason && !approval && <p class={r.state === "Degraded" ? "trouble" : ""}>{reason}</p>}
      <Failure tenant={tenant} fleet={fleet} r={r} />
      <Approval key={r.from} base={base} r={r} operator={operator} done={done} />
      <Sites fleet={fleet} r={r} />
      {r.state !== "Healthy" && <ol class="steps">{r.steps.map((s, i) => <StepView key={i} step={s} reason={r.reason} number={i + 1} now={r.step} last={i + 1 === r.steps.length} done={!!r.spread} waits={approval} />)}</ol>}
      {operator && <div class="actions">
        {spreading && r.state === "Paused" && !approval && <Button kind="main" work={act("resume")}>Resume</Button>}
        {spreading && r.state === "Progressing" && <Button work={act("pause")}>Pause</Button>}
        {spreading && !last && !approval && ask("promote", "Promote to next step")}
        {spreading && !last && ask("promote all", "Promote to all proxies")}
        {open(r) && r.spread && r.culprit && <Button work={act("resume")}>Keep the change</Button>}
        {open(r) && fleet.stable > 0 && ask("abort", "Abort", "danger")}
        {r.state === "Degraded" && ask("retry", "Retry")}
        {r.state === "Healthy" && r.from > 0 && r.to === fleet.revision && ask("undo", "Undo")}
      </div>}
      <Command text={`ecpctl rollout status --fleet ${word(fleet.name)}`} />
      {asked && <Confirmation tenant={tenant} fleet={fleet.name} action={asked} now={r} close={() => setAsked(undefined)} done={done} />}
    </section>
  );
}

/** Shows why a rollout has failed, which proxies it has cost, and what was rolled back. */
function Failure({ tenant, fleet, r }: { tenant: string; fleet: Fleet; r: Rollout }) {
  const proxy = (id: string) => <a href={link(tenant, "proxies", id)}>{id}</a>;
  const history = link(tenant, "fleets", fleet.name, "history");
  return (
    <>
      {r.proxy && <p>Proxy {proxy(r.proxy)} rejected this revision.</p>}
      {r.state === "Degraded" && !r.restored && <p>The fleet was rolled back. Revision {fleet.revision} restores the previous configuration.</p>}
      {(r.cause || r.lost) && (
        <dl class="facts">
          {r.cause && <><dt>Cause</dt><dd><b>{r.cause}</b>{causes[r.cause] && `: ${causes[r.cause]}`}</dd></>}
          {r.lost && <><dt>Lost proxies</dt><dd>{r.lost.map((id, i) => <>{i > 0 && ", "}{proxy(id)}</>)}</dd></>}
          {r.reverted_by && <><dt>Reverted by</dt><dd>revision {r.reverted_by}, which keeps all other changes</dd></>}
          {r.restored && !r.reverted_by && <><dt>Restored</dt><dd>revision {r.restored}</dd></>}
          {r.reverted && <><dt>Reverted</dt><dd><a href={`${history}?from=${r.restored}&to=${r.reverted.at(-1)}`}>{revisions(r.restored! + 1, r.reverted.at(-1)!)}</a></dd></>}
        </dl>
      )}
    </>
  );
}

/** Shows whether the changed sites still work. */
function Sites({ fleet, r }: { fleet: Fleet; r: Rollout }) {
  const check = r.site_check;
  if (!check || !r.from) return null;
  // Without a last good revision, the previous backend fails too.
  const lastGood = check.last_good ?? 0;
  const undoable = !!check.findings && lastGood > 0 && r.state !== "Degraded";
  return (
    <>
      <p>Site check: <Badge state={check.result} />{!check.findings && <small> {check.detail}</small>}</p>
      {check.findings && <ul>{check.findings.map((f) => <li><Badge state={f.result} /> <b>{f.site}</b> <code>{f.rule}</code>: {f.detail}</li>)}</ul>}
      {undoable && lastGood + 1 === r.to && <Command text={`ecpctl revert ${r.to} --fleet ${word(fleet.name)} --tenant ${word(fleet.tenant)}`} />}
      {undoable && <Command text={`ecpctl rollout undo --fleet ${word(fleet.name)} --to ${lastGood} --tenant ${word(fleet.tenant)}`} />}
    </>
  );
}

function StepView({ step, reason, number, now, last, done, waits }: { step: RolloutStep; reason?: string; number: number; now: number; last: boolean; done: boolean; waits: boolean }) {
  const passed = done || number < now;
  const current = !done && number === now;
  // The gate of an approval only says that the step has asked for one: it stays inconclusive afterwards.
  const checks = step.gates.filter((g) => g.name !== "approval"), asked = checks.length < step.gates.length;
  return (
    <li class={passed ? "passed" : current ? "current" : ""} aria-current={current ? "step" : undefined}>
      <b>{passed && <><Check role="img" aria-label="done" /> </>}Step {number}{step.selector && `: ${placeOf(step.selector)}`}</b>
      <div>{step.proxies ? `${step.synced} of ${count(step.proxies, "proxy", "proxies")}` : last ? "all proxies" : "no proxy connected"}</div>
      {step.rejected > 0 && <Badge state="rejected">{step.rejected} rejected</Badge>}
      {(passed || current) && <progress max={step.proxies || 1} value={passed ? step.proxies || 1 : step.synced} aria-label={`Step ${number}`} />}
      {checks.length > 0 && <ul>{checks.map((g) => <GateView key={g.name} gate={g} known={reason} />)}</ul>}
      {passed && asked && <div><Badge state="Successful">approved</Badge></div>}
      {current && waits && <div><Badge state="Paused">waiting for approval</Badge></div>}
      {!(passed && asked) && !(current && waits) && (step.approval || asked) && <div class="hint">{passed ? "did not wait for approval" : "needs approval"}</div>}
    </li>
  );
}

function GateView({ gate, known }: { gate: Gate; known?: string }) {
  return <li><Badge state={gate.result}>{gate.name}{gate.result !== "Successful" && `: ${gate.result.toLowerCase()}`}</Badge>{gate.detail && gate.detail.trim() !== known && <small> {gate.detail}</small>}</li>;
}
