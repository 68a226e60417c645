// Shows what an approval, a promotion, an abort, a retry or an undo would do, and does it only for the rollout that was shown.
import type { ComponentChildren } from "preact";
import { useRef, useState } from "preact/hooks";
import { get, path, query, send } from "../client/api";
import { Draining } from "../components/diff";
import { showFindings } from "../components/written";
import { revisionOrigins } from "./origins";
import { awaitsApproval } from "./outcome";
import { comparisonUrl, probeUrl, readComparison, withProbe } from "./reads";
import { isAccepted } from "./reasons";
import { Refusal } from "./refusal";
import { ChangeSummary } from "./summary";
import { followWrite } from "./undone";
import { usePreview } from "./write";
import { useData } from "../client/live";
import { Button, count, Panel, Trouble } from "../components/parts";
import type { Changed, Diff, Fleet, Rollout, RolloutList } from "../wire";

export type Action = "promote" | "promote all" | "abort" | "retry" | "undo";

const proxies = (n: number) => count(n, "proxy", "proxies");
const stepOf = (r: Rollout) => r.steps[r.step - 1]!;

export function revisions(first: number, last: number): string {
  return first < last ? `revisions ${first} to ${last}` : `revision ${last}`;
}

/** Turns a step's selector into words: "region=eu,canary=true" is "region eu, canary=true". */
export function placeOf(selector: string): string {
  return selector.split(",").map((term) => term.trim().replace(/^(region|zone)=(?=[^=])/, "$1 ")).join(", ");
}

/** Says why an action no longer has the effect that was shown, or returns "". A rollback does not depend on the step. */
function outdated(action: Action, shown: Rollout, now: Rollout): string {
  if (now.to !== shown.to) return `Revision ${now.to} has replaced revision ${shown.to}.`;
  if (now.state !== shown.state && now.ended) return `The rollout has ended and is ${now.state}.`;
  if (action !== "promote" && action !== "promote all") return "";
  if (now.spread) return "The revision has reached all proxies.";
  if (now.step !== shown.step) return `The rollout has moved to step ${now.step}.`;
  if (now.state !== shown.state || now.cause !== shown.cause) return `The rollout is now ${now.state}${now.reason ? ": " + now.reason : ""}.`;
  return "";
}

/**
 * Aborts, retries or promotes a rollout. It is read again first, because the request cannot make its state a condition.
 * revision is the fleet's revision in the preview of a retry.
 */
async function control(base: string, action: Action, shown: Rollout, revision?: number) {
  const why = outdated(action, shown, await get<Rollout>(base + "/rollout?consistency=strong"));
  if (why) throw new Error(`Nothing was changed. ${why}`);
  if (action === "abort") return send<Changed>("POST", query(base + "/rollout/abort", { expect_revision: shown.to }));
  if (action === "retry") return send<Changed>("POST", query(base + "/rollout/retry", { revision: shown.to, expect_revision: revision }));
  return send<Changed>("POST", query(base + "/rollout/promote", { expect_revision: shown.to, expect_step: shown.step }), { full: action === "promote all" });
}

function undo(base: string, r: Rollout, force: boolean, dry_run = false) {
  return send<Changed>("POST", query(base + "/rollback", { force, dry_run, content: dry_run }),
    { to: r.site_check?.last_good ?? r.from, expect_revision: r.to, strategy: "now", message: `undo revision ${r.to}` });
}

async function previewUndo(base: string, r: Rollout, force: boolean): Promise<Changed> {
  const now = await get<{ rollback_of?: number; by: string }>(`${base}/revisions/${r.to}`);
  const { items } = await get<RolloutList>(base + "/rollouts");
  const reverted = items.find((old) => old.reverted_by === r.to);
  const failure = reverted?.cause === "rejected" ? "was part of a rejected rollout" : "broke a site";
  if (reverted) throw new Error(`There is nothing to undo: revision ${reverted.to} ${failure}, and the control plane has already reverted it.`);
  const retried = items.some((old) => old.to === now.rollback_of && old.state === "Degraded");
  if (now.rollback_of && !retried) { // the revision before is what was taken back
    throw new Error(`There is nothing to undo: ${now.by} has already rolled the fleet back to revision ${now.rollback_of}. To roll back to another revision, use the History tab.`);
  }
  return undo(base, r, force, true);
}

/** A dialog about the rollout as it was when the dialog opened. now is its latest state. */
export function Confirmation({ tenant, fleet, action, now, close, done }: {
  tenant: string; fleet: string; action: Action; now: Rollout; close: () => void; done: () => void;
}) {
  const base = path("tenants", tenant, "fleets", fleet);
  const [shown] = useState(now);
  const [sending, setSending] = useState(false); // the action itself moves the rollout
  const why = sending ? "" : outdated(action, shown, now);
  const work = async (write: () => Promise<Changed>) => {
    setSending(true);
    const changed = await write().finally(() => setSending(false));
    showFindings(changed);
    if (action === "undo" || action === "retry") followWrite(tenant, fleet, changed);
    done();
  };
  const [title, text] = {
    "promote": [`Promote revision ${shown.to} to the next step?`, "Promote"],
    "promote all": [`Promote revision ${shown.to} to all proxies?`, "Promote"],
    "abort": [`Abort the rollout of revision ${shown.to}?`, "Abort and roll back"],
    "retry": [`Retry revision ${shown.to}?`, "Roll out again"],
    "undo": [`Undo revision ${shown.to}?`, `Roll back to revision ${shown.site_check?.last_good ?? shown.from}`],
  }[action];
  const confirm: Confirm = (ready, write) => (
    <div class="actions"><Button kind="main" work={() => work(write)} disabled={!ready || !!why}>{text}</Button></div>
  );
  return (
    <Panel title={title} dismiss="Cancel" close={close}>
      <Trouble error={why && `${why} This preview is out of date: cancel, and review the rollout again.`} />
      {action === "abort" || action === "undo"
        ? <Rollback base={base} action={action} r={shown} reached={why || now.spread ? undefined : stepOf(now).proxies} confirm={confirm} />
        : action === "retry" ? <Retry base={base} r={shown} confirm={confirm} />
        : <Promotion base={base} r={shown} full={action === "promote all"} confirm={confirm} />}
    </Panel>
  );
}

/** Renders the button that performs an action. ready means that its effect is on the page. */
type Confirm = (ready: boolean, write: () => Promise<Changed>) => ComponentChildren;

function Rollback({ base, action, r, reached, confirm }: {
  base: string; action: Action; r: Rollout; reached?: number; confirm: Confirm;
}) {
  const restoredBy = (effect: Changed) => effect.restored ?? r.site_check?.last_good ?? r.from;
  const previewed = usePreview(action, async ({ force }) => {
    const effect = await (action === "undo" ? previewUndo(base, r, force) : send<Changed>("POST", base + "/rollout/abort?dry_run=true&content=true"));
    return { effect, origins: await revisionOrigins(base, restoredBy(effect) + 1, r.to) };
  });
  const { effect, origins } = previewed.preview ?? {};
  const write = () => action === "undo" ? undo(base, r, !!previewed.forced) : control(base, action, r);
  const lead = effect && (
    <>
      <p>This restores <b>revision {restoredBy(effect)}</b> and reverts <b>{revisions(restoredBy(effect) + 1, r.to)}</b>. Endpoints and secrets are not rolled back.</p>
      {effect.affected && effect.changed.length > 0 ? (
        <p>
          The rollback reaches {count(effect.affected.connected, "connected proxy", "connected proxies")} immediately.
          {reached !== undefined && ` Revision ${r.to} has reached ${proxies(reached)} so far.`}
          <Draining listeners={effect.affected.draining} />
        </p>
      ) : <p>The Envoy resources stay the same.</p>}
    </>
  );
  return (
    <>
      <Refusal of={previewed} isRollback unforceable={action === "abort"} />
      <ChangeSummary lead={lead} origins={origins} preview={effect} decision={confirm(!!effect, write)} />
    </>
  );
}

/** A retry has no dry run, so this compares the fleet's current revision with the one that the retry restores. */
function Retry({ base, r, confirm }: { base: string; r: Rollout; confirm: Confirm }) {
  const { data, error, reload } = useData(base, {
    once: true,
    read: async (url) => {
      const { revision } = await get<Fleet>(url);
      const [preview, origins] = await Promise.all([get<Diff>(comparisonUrl(url, revision, r.to)), revisionOrigins(url, r.from + 1, r.to)]);
      return { revision, preview, origins };
    },
  });
  const retry = () => control(base, "retry", r, data!.revision).finally(reload); // a conflict needs a new comparison
  const lead = data && <p>This rolls out the content of <b>revision {r.to}</b> again, as a new revision with the same strategy.</p>;
  return (
    <>
      <Trouble error={error} />
      {r.reason && <p class="trouble">The last attempt ended: {r.reason}</p>}
      <ChangeSummary lead={lead} {...data} decision={confirm(!!data, retry)} />
    </>
  );
}

/** The number of revisions that a promotion lists. It delivers all of them, whoever wrote them. */
const mostPromoted = 50;

function Promotion({ base, r, full = false, confirm }: { base: string; r: Rollout; full?: boolean; confirm: Confirm }) {
  const diff = useData(comparisonUrl(base, r.from, r.to), { once: true, read: (url, signal) => readComparison(url, signal, mostPromoted) });
  const probe = useData<Diff>(probeUrl(base, r.from, r.to), { once: true }); // it can take seconds
  const isProbing = !probe.data && !probe.error;
  const preview = diff.data && withProbe(diff.data.preview, probe.data);
  // An approval can wait on the page for hours, so the backends are probed once more.
  const promote = async () => {
    const now = probe.data && (await get<Diff>(probeUrl(base, r.from, r.to)));
    if (isAccepted(now?.warnings ?? [], probe.data?.warnings ?? [])) return control(base, full ? "promote all" : "promote", r);
    probe.reload();
    throw new Error("Nothing was changed, because a new backend has failed since the preview. Review the warning.");
  };
  const earlier = useData<RolloutList>(`${base}/rollouts`, { once: true });
  const all = r.steps.at(-1)!.proxies, next = r.steps[r.step];
  // After its first step, a rollout catches up with those that it has superseded.
  const overtaken = earlier.data?.items.filter((old) => old.superseded_by && old.from === r.from).map((old) => stepOf(old).proxies);
  const target = full ? all : Math.max(next?.proxies ?? 0, ...overtaken ?? []);
  const share = target < all ? `${target} of ${proxies(all)}` : `all ${proxies(all)}`;
  const catchesUp = !!next && target > next.proxies;
  const added = r.steps.slice(r.step).filter((step, i) => i === 0 || (catchesUp && step.proxies <= target));
  const places = !full && added.every((step) => step.selector) && added.map((step) => placeOf(step.selector!)).join(" and ");
  const lead = overtaken && (!next ? <p>All proxies already have revision {r.to}. Approval completes the rollout.</p> : (
    <p>
      Revision {r.to} is on {proxies(stepOf(r).proxies)}, and goes to <b>{places || share}</b> next.
      {places && ` It is then on ${share}.`}
      {!awaitsApproval(r) && " This skips the checks of the current step."}
      {full && r.step + 1 < r.steps.length && ` It skips ${count(r.steps.length - r.step - 1, "later step")}, including any checks and approvals.`}
    </p>
  ));
  return (
    <>
      {r.state === "Paused" && !awaitsApproval(r) && <p class="trouble">The rollout {r.cause ? "has failed" : "is paused"}: {r.reason}</p>}
      <Trouble error={diff.error ?? earlier.error} />
      <ChangeSummary lead={lead} origins={diff.data?.origins} preview={preview} decision={confirm(!!preview && !!overtaken && !isProbing, promote)}>
        {preview && isProbing && <p class="hint">Probing the new backends…</p>}
        {preview && probe.error && <p class="hint">Any new backends are unchecked: {probe.error.message}</p>}
      </ChangeSummary>
    </>
  );
}

/** The diff of a rollout that waits for approval. A superseding revision cannot take its place unnoticed. */
export function Approval({ base, r, operator, done }: { base: string; r: Rollout; operator: boolean; done: () => void }) {
  const first = useRef(0);
  const [reviewed, setReviewed] = useState(0);
  const [error, setError] = useState<unknown>(); // it must outlast the button
  if (!awaitsApproval(r)) return <Trouble error={error} />;
  first.current ||= r.to;
  const known = reviewed || first.current;
  const approve = (write: () => Promise<Changed>) => write().then(() => setError(undefined), setError).then(done);
  const confirm: Confirm = (ready, write) => operator && (
    <div class="actions"><Button kind="main" work={() => approve(write)} disabled={!ready || known !== r.to}>Approve</Button></div>
  );
  return (
    <section class="card approval" aria-label="Approval">
      <h3>Step {r.step} is waiting for approval</h3>
      <Trouble error={error} />
      {operator && known !== r.to && (
        <div class="row trouble">
          <p role="alert">Revision {r.to} has replaced revision {known}, so the changes below are different.</p>
          <button type="button" onClick={() => { setReviewed(r.to); setError(undefined); done(); }}>Review revision {r.to}</button>
        </div>
      )}
      <Promotion key={`${r.to} ${r.step}`} base={base} r={r} confirm={confirm} />
    </section>
  );
}
