// The editor page: enter documents and resources, preview the change, and apply it.
import type { ComponentChildren } from "preact";
import { useMemo, useRef, useState } from "preact/hooks";
import { get, path, Problem, query, send } from "../client/api";
import { useData } from "../client/live";
import { type ChangeSet, changeSet } from "./changeset";
import { Conflict, useBase } from "./conflict";
import { allChanges, writtenChanges } from "../components/diff";
import { Editor } from "../components/editor";
import { clusterExample, routeExample } from "./examples";
import { draftOrigins, ifKept } from "./origins";
import { refusals } from "./reasons";
import { Question, Refusal } from "./refusal";
import { ChangeSummary, Reach } from "./summary";
import { followWrite, useRestoredInput } from "./undone";
import { type Overrides, sendDryRun, useWrite } from "./write";
import { Command, Trouble, useTitle, word } from "../components/parts";
import { goAfterSave, link, parameters } from "../client/route";
import { useUnsaved } from "../client/unsaved";
import type { GatewayDocument } from "../fleets/document";
import type { Changed, FieldError, Resource } from "../wire";
import { toYAML } from "../components/yaml";

/** The result of a dry run. Its line numbers refer to the change set that was sent. */
interface Trial { set: ChangeSet; changed?: Changed; error?: unknown }

export function ChangePage({ tenant, fleet }: { tenant: string; fleet: string }) {
  useTitle("Edit " + fleet);
  const edit = reference(parameters.value.get("edit"));
  const collection = edit?.type === "document" ? ["documents"] : ["resources", edit?.type ?? ""];
  const url = edit ? path("tenants", tenant, "fleets", fleet, ...collection, edit.name) : "";
  const read = edit?.type === "document" ? readDocument : readResource;
  const { data, error } = useData(url, { once: true, read });
  if (edit && !data) return <main><h1>Edit <a href={link(tenant, "fleets", fleet)}>{fleet}</a></h1><Trouble error={error} /></main>;
  return <ChangeForm tenant={tenant} fleet={fleet} loaded={data} reload={edit && (() => ifKept(read(url)))} />;
}

/** loaded is the YAML of the document or resource to edit, if there is one. */
function ChangeForm({ tenant, fleet, loaded, reload }: {
  tenant: string; fleet: string; loaded?: string; reload?: () => Promise<string | undefined>;
}) {
  const { restored, submitted } = useRestoredInput<{ base?: string; text: string; message: string }>();
  const edited = useBase(restored ? restored.base : loaded, reload);
  const base = path("tenants", tenant, "fleets", fleet);
  const remove = reference(parameters.value.get("remove"));
  const add = parameters.value.has("add"), retranslate = parameters.value.has("retranslate");
  const initial = edited.value ?? (add ? routeExample(parameters.value.get("gateway") ?? undefined) : "");
  const [text, setText] = useState(restored?.text ?? initial);
  const [message, setMessage] = useState(restored?.message ?? "");
  useUnsaved(text !== initial || !!message);
  const [strategy, setStrategy] = useState("");
  const removal = remove?.type === "document" ? { delete_documents: [remove.name] } : { delete: remove && [remove] };
  const rest = { ...removal, retranslate: retranslate || undefined, strategy: strategy || undefined };
  const set = useMemo(() => changeSet(text, rest), [text, strategy]);
  const body = text.trim() || remove || retranslate ? set.yaml || "{}" : ""; // a text may have only comments

  // The check follows the dry run, so it covers all changes up to the revision that Apply expects.
  const dryRun = (overrides: Overrides) => {
    const url = query(base + "/changes", { dry_run: true, content: true, ...overrides });
    return sendDryRun<Changed>("POST", url, body).finally(edited.check);
  };
  const request = body && !edited.conflicts ? JSON.stringify([edited.value, body]) : "";
  const write = useWrite(request, {
    preview: dryRun,
    write: async (seen, overrides) => {
      const put = ({ revision }: Changed) => {
        const { yaml } = changeSet(text, { ...rest, message: message || undefined, expect_revision: revision });
        return send<Changed>("POST", query(base + "/changes", overrides), yaml);
      };
      // Force applies only to what its user saw, and a newer revision can add to the harm.
      const done = await (overrides.force ? put(seen) : writeAsPreviewed(seen, put, () => dryRun({ force: false })));
      followWrite(tenant, fleet, done, submitted({ base: edited.value, text, message }));
      return done;
    },
    done: () => goAfterSave(link(tenant, "fleets", fleet)),
  });

  // The last result stays while the user types.
  const trial = useRef<Trial>({ set });
  if (write.preview || write.refusal || !request) trial.current = { set, changed: write.preview, error: write.refusal };
  const { changed, error } = trial.current;
  const problem = error instanceof Problem ? error : undefined;
  const isInText = problem && !retranslate && !(problem.code in refusals);
  const mistakes = isInText ? located(problem, trial.current.set) : [];
  const canApply = !!changed && allChanges(changed).length > 0;
  const strategyChoice = (
    <label>Strategy <select value={strategy} onChange={(e) => setStrategy(e.currentTarget.value)}>
      <option value="">fleet default</option>
      <option value="prove">prove: one proxy first</option>
      <option value="canary">canary: one proxy, 10%, 50%, all</option>
      <option value="zones">zones: one zone at a time</option>
      <option value="now">now: all at once</option>
    </select></label>
  );
  const command = retranslate ? "retranslate" : remove?.type === "document" && !text ? `delete document ${word(remove.name)}` : "apply -f FILE";
  return (
    <main>
      <div class="row"><h1>{retranslate ? "Retranslate" : "Edit"} <a href={link(tenant, "fleets", fleet)}>{fleet}</a></h1></div>
      {remove && <p>This change removes {remove.type} <b>{remove.name}</b>.</p>}
      {retranslate ? <p class="hint">This change generates the Envoy resources again from the stored documents. Nothing is saved until you click Apply.</p> : (
        <>
          <p class="hint">
            Enter Gateway API documents, or Envoy resources with their <code>@type</code>, as YAML or JSON separated by <code>---</code>.
            Everything else in the fleet stays unchanged. Nothing is saved until you click Apply.
          </p>
          <Editor label="Documents and resources as YAML" text={text} mistakes={mistakes} onText={setText} />
        </>
      )}
      <Conflict name="this object" base={edited} show={(yaml = "") => yaml} mine={text} unconfirmed={write.unconfirmed} discard={setText} />
      {!body && (
        <div class="actions">
          <button type="button" onClick={() => setText(routeExample())}>Start with a Gateway and a route</button>
          <button type="button" onClick={() => setText(clusterExample)}>Start with an Envoy cluster</button>
        </div>
      )}
      {!canApply && <Trouble error={write.failure} />}
      <Refusal of={write} place={{ tenant, fleet }} marked={mistakes.length > 0} locate={(m) => inEditor(m, set)} />
      {problem?.code === "rollout_unfinished" && (
        <div class="row filters">{strategyChoice}<small>The strategy "now" skips a bake time, but no pause or approval.</small></div>
      )}
      {changed && <Preview changed={changed} set={trial.current.set} message={message} decision={canApply && (
        <>
          <div class="row filters">
            <label>Message <input value={message} placeholder="reason" onInput={(e) => setMessage(e.currentTarget.value)} /></label>
            {strategyChoice}
            <button type="button" class="main" onClick={write.apply} disabled={!write.ready}>Apply</button>
          </div>
          <Trouble error={write.failure} />
          <Question of={write} />
        </>
      )} />}
      <Command text={`ecpctl ${command} --fleet ${word(fleet)} --wait`} />
    </main>
  );
}

/** Writes a change. If the fleet has a newer revision, it continues only if the change still has the previewed effect. */
async function writeAsPreviewed(seen: Changed, write: (preview: Changed) => Promise<Changed>, dryRun: () => Promise<Changed>) {
  try {
    return await write(seen);
  } catch (e) {
    if (!(e instanceof Problem) || e.code !== "revision_conflict") throw e;
    const now = await dryRun();
    const losses = (preview: Changed) => preview.notices?.filter(({ code }) => code === "protection_removed") ?? [];
    const effect = (preview: Changed) => JSON.stringify([writtenChanges(preview), preview.warnings, losses(preview)]);
    const isComparable = !writtenChanges(now).some((change) => change.omitted);
    if (isComparable && effect(now) === effect(seen)) return write(now);
    throw e;
  }
}

async function readDocument(url: string): Promise<string> {
  return toYAML({ ...await get<GatewayDocument>(url), status: undefined });
}

/** Reads a resource in the form that a change set takes. Aliases and a TTL need a wrapper. */
async function readResource(url: string): Promise<string> {
  const { name, aliases, ttl, resource } = await get<Resource>(url);
  if (!aliases && !ttl) return toYAML(resource);
  return toYAML({ "@type": "type.googleapis.com/envoy.service.discovery.v3.Resource", name, aliases, ttl, resource });
}

/** Parses "cluster/web" or "document/HTTPRoute/default/shop". */
function reference(text: string | null) {
  const slash = text?.indexOf("/") ?? -1;
  return slash > 0 ? { type: text!.slice(0, slash), name: text!.slice(slash + 1) } : undefined;
}

/** Returns the errors of a rejected change set, with their lines in the editor. */
function located({ code, errors, message }: Problem, set: ChangeSet): FieldError[] {
  if (code !== "malformed_yaml") return errors.map((m) => inEditor(m, set));
  const line = set.source(Number(/line (\d+)/.exec(message)?.[1]));
  const detail = message.replace(/^yaml: |line \d+: /g, "").replace(/(?<=on line )\d+/, (n) => String(set.source(Number(n)) ?? n));
  return [{ path: "", detail, line }];
}

/** Makes the line and path of an error or warning relative to the editor's text. */
function inEditor(m: FieldError, set: ChangeSet): FieldError {
  return { ...m, line: set.source(m.line), path: m.path.replace(/^(upsert|documents|delete|delete_documents)(\[\d+\]\.?|$)/, "") };
}

function Preview({ changed, set, message, decision }: { changed: Changed; set: ChangeSet; message: string; decision: ComponentChildren }) {
  const preview = { ...changed, warnings: changed.warnings?.map((m) => inEditor(m, set)), notices: changed.notices?.map((m) => inEditor(m, set)) };
  return (
    <section class="card" aria-label="Preview">
      <h2>Preview</h2>
      <ChangeSummary lead={<Reach of={changed} />} origins={decision ? draftOrigins(message) : undefined} preview={preview} decision={decision} />
    </section>
  );
}
