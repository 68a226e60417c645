// Reverts or rolls back a change, as its command would, after a preview.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { get, mayChange, path, Problem, query, send } from "../client/api";
import { revisions } from "./confirm";
import type { Reverted } from "./done";
import { getIfKept, type Origins, revisionOrigins, versionOrigins } from "./origins";
import { Question, Refusal } from "./refusal";
import { ChangeSummary, type Preview, Reach } from "./summary";
import { followLiveWrite, followWrite } from "./undone";
import { isSame } from "../components/compare";
import { allChanges } from "../components/diff";
import { type Overrides, sendDryRun, useWrite } from "./write";
import { useData } from "../client/live";
import { Command, count, few, Panel, TimeLeft, Trouble } from "../components/parts";
import { Uses } from "../components/uses";
import { link } from "../client/route";
import type { Changed, Endpoints, EndpointsWritten, FieldError, PastEndpoints, PastSecretList, Secret, SecretWritten, SiteHistoryEntry } from "../wire";

/** A change with the commands that undo it. It has at least one of them. */
export type Undoable = Pick<SiteHistoryEntry, "kind" | "name" | "revert" | "revert_to" | "revert_only" | "later_revisions">;

interface Target { tenant: string; fleet: string; change: Undoable }

/** The effect of a write, and the write itself, which fails if the previewed state has changed. */
interface Plan {
  lead: ComponentChildren;
  origins?: Origins;
  preview?: Preview;
  /** What the preview does not show. */
  details?: ComponentChildren;
  /** Absent if there is nothing to change. */
  write?: (probe?: string) => Promise<Reverted & { notices?: FieldError[] }>;
}

/** Returns the revision or version that the change's rollback restores, or 0 if there is none. */
function restored(change: Undoable): number {
  return change.revert_to ?? 0;
}

function action(change: Undoable): string {
  if (change.revert_only) return `Revert revision ${change.name}`;
  if (change.kind === "revision") return `Roll back to revision ${restored(change)}`;
  return `Roll back to version ${restored(change)}`;
}

function useMayRevert({ tenant, fleet, change }: Target): boolean {
  const { data: secret } = useData<Secret>(change.kind === "secret" ? path("tenants", tenant, "secrets", change.name) : "", { kinds: /^secret_/ });
  if (change.kind === "revision") return mayChange(tenant, fleet);
  return mayChange(tenant) || !!secret?.fleets?.every((name) => mayChange(tenant, name));
}

/** The button for those who may write, and the command for everybody. */
export function RevertOffer({ open, ...target }: Target & { open: () => void }) {
  const { change } = target;
  const allowed = useMayRevert(target);
  const later = change.revert_only ? 0 : change.later_revisions ?? 0;
  if (!change.revert) return null;
  return (
    <>
      {later > 0 && <p>It can be reverted only together with {count(later, "later revision")}.</p>}
      <div class="row">
        {!allowed && <p>An operator can revert it:</p>}
        {allowed && restored(change) > 0 && <button type="button" class="main" aria-haspopup="dialog" onClick={open}>{action(change)}…</button>}
        <Command text={change.revert_only ?? change.revert} />
      </div>
    </>
  );
}

async function planRevision({ tenant, fleet, change }: Target, { force, probe }: Overrides): Promise<Plan> {
  const revision = Number(change.name);
  const alone = !!change.revert_only;
  const base = path("tenants", tenant, "fleets", fleet);
  const url = base + (alone ? "/revert" : "/rollback");
  const body = alone ? { revision } : { to: restored(change), message: `roll back to revision ${restored(change)}` };
  const preview = await sendDryRun<Changed>("POST", query(url, { dry_run: true, content: true, force, probe: alone && probe }), body);
  if (!allChanges(preview).length) return { lead: <p>{alone ? "There is nothing to revert: the fleet no longer has this change." : "There is nothing to roll back: the fleet already has this configuration."}</p> };
  return {
    preview,
    origins: await revisionOrigins(base, revision, alone ? revision : preview.revision),
    lead: (
      <>
        {alone ? <p>This undoes only <b>revision {revision}</b>, and keeps all other changes.</p>
          : <p>This restores <b>revision {restored(change)}</b> and reverts <b>{revisions(revision, preview.revision)}</b>, for all sites of the fleet.</p>}
        <Reach of={preview} />
      </>
    ),
    write: async (probe) => {
      const done = await send<Changed>("POST", query(url, { force, probe: alone && probe }), { ...body, expect_revision: preview.revision });
      followWrite(tenant, fleet, done);
      const what = alone ? `reverts revision ${revision}` : `restores revision ${restored(change)}`;
      const unseen = done.notices?.filter((n) => !preview.notices?.some((seen) => seen.detail === n.detail));
      return { text: `Revision ${done.revision} ${what}.`, revision: done.revision, notices: unseen };
    },
  };
}

/** Plans the rollback of endpoints or a secret. `part` combines endpoints with discovered ones. */
export async function planVersion(base: string, change: Undoable, version = "none", part?: string): Promise<Plan> {
  const to = restored(change);
  const write = (dry_run: boolean) => (
    send<EndpointsWritten | SecretWritten>("POST", query(base + "/rollback", { dry_run, part }), { to, expect_version: version })
  );
  const preview = await write(true);
  return {
    lead: <p>This restores <b>version {to}</b> of {change.kind} <b>{change.name}</b>, immediately and in every fleet that uses it.</p>,
    origins: await versionOrigins(base, to),
    preview: { warnings: preview.warnings, notices: preview.notices, sitesUnknown: true },
    write: async () => {
      const written = await write(false);
      followLiveWrite(written);
      return { notices: written.notices, text: `Version ${to} of ${change.kind} ${change.name} is restored.` };
    },
  };
}

async function planEndpoints({ tenant, change }: Target): Promise<Plan> {
  const base = path("tenants", tenant, "endpoints", change.name);
  const now = await getIfKept<Endpoints>(base); // the change may have been their deletion
  const past = await get<PastEndpoints>(`${base}/history?n=${restored(change)}`);
  if (isSame(now?.resource, past.resource)) return { lead: <p>There is nothing to roll back: the service already has these endpoints.</p> };
  const plan = await planVersion(base, change, now?.version);
  return {
    ...plan,
    preview: { ...plan.preview, changed: [{ op: now ? "updated" : "added", type: "endpoints", name: change.name, before: now?.resource, after: past.resource }] },
    details: <dl class="facts"><dt>Used by</dt><dd><Uses tenant={tenant} of={{ endpoints: change.name }} /></dd></dl>,
  };
}

async function planSecret({ tenant, change }: Target): Promise<Plan> {
  const base = path("tenants", tenant, "secrets", change.name);
  const now = await get<Secret>(base);
  const past = (await get<PastSecretList>(base + "/history")).items.find((p) => p.n === restored(change));
  const describe = (s: Pick<Secret, "certificates" | "fleets">) => (
    <dd>
      {s.certificates.slice(0, 1).map((c) => <div>{few(c.dns_names ?? [c.subject])}, <TimeLeft until={c.not_after} /></div>)}
      <small>for {s.fleets?.join(", ") ?? "all fleets"}</small>
    </dd>
  );
  const details = past && <dl class="facts"><dt>Now</dt>{describe(now)}<dt>Version {past.n}</dt>{describe(past)}</dl>;
  return { ...await planVersion(base, change, now.version), details };
}

/** A dialog about the change as it was when the dialog opened. */
export function RevertDialog({ close, done, ...opened }: Target & { close: () => void; done: (result: Reverted) => void }) {
  const [change, setChange] = useState(opened.change);
  const target = { ...opened, change };
  const command = change.revert_only ?? change.revert!;
  const planner = { revision: planRevision, endpoints: planEndpoints, secret: planSecret }[change.kind];
  const write = useWrite(command, {
    preview: (overrides) => planner(target, overrides),
    write: (plan, { probe }) => plan.write!(probe),
    done: (result) => done(result),
    missed: ({ text }) => text,
  });
  const { preview: plan, refusal: error } = write;
  const code = error instanceof Problem ? error.code : "";
  const previewRollback = () => setChange({ ...change, revert_only: undefined });
  const decision = (
    <>
      <div class="actions">
        <button type="button" class="main" onClick={write.apply} disabled={!write.ready || !plan?.write}>{action(change)}</button>
        {code === "revert_conflict" && change.revert && <button type="button" onClick={previewRollback}>Preview a rollback to revision {restored(change)}</button>}
      </div>
      <Question of={write} />
    </>
  );
  return (
    <Panel title={action(change) + "?"} dismiss="Cancel" close={close}>
      <Trouble error={write.failure} />
      <Refusal of={write} place={target} isRollback={!change.revert_only} unforceable={change.kind !== "revision"} />
      {code === "has_source" && <p><a href={`${link(target.tenant, "services", change.name)}?back=${restored(change)}`}>Combine this version with the discovered endpoints</a></p>}
      <ChangeSummary lead={plan?.lead ?? (!error && <p class="hint">Loading the preview…</p>)} origins={plan?.origins} preview={plan?.preview} decision={decision}>
        {plan?.details}
      </ChangeSummary>
      <Command text={command} />
    </Panel>
  );
}
