// The editor page: enter documents and resources, preview the change, and apply it.
import type { ComponentChildren } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { get, path, Problem, query, send } from "../client/api";
import { type ChangeSet, changeSet } from "./changeset";
import { allChanges } from "../components/diff";
import { Editor } from "../components/editor";
import { clusterExample, routeExample } from "./examples";
import { isProbeRefusal, useProbedWrite } from "../components/findings";
import { draftOrigins } from "./origins";
import { ChangeSummary, Reach } from "./summary";
import { Button, Command, Trouble, useTitle, word } from "../components/parts";
import { go, link, parameters } from "../client/route";
import type { GatewayDocument } from "../fleets/document";
import type { Changed, FieldError, Resource } from "../wire";
import { toYAML } from "../components/yaml";

/** Refusals that somebody who knows better may pass. */
export const passable = [
  "in_use",
  "provider_moved",
  "rejected_before",
  "unusable_certificate",
  "unusable_endpoints",
  "unusable_secret",
  "would_empty",
  "would_grow",
  "would_open",
  "would_shrink",
];

/** Text that has not been applied, by fleet and purpose. */
const drafts = new Map<string, string>();

/** The result of a dry run. Its line numbers refer to the change set that was sent. */
interface Trial { of?: string; set?: ChangeSet; changed?: Changed; error?: unknown }

export function ChangePage({ tenant, fleet }: { tenant: string; fleet: string }) {
  useTitle("Edit " + fleet);
  const base = path("tenants", tenant, "fleets", fleet);
  const remove = reference(parameters.value.get("remove")), edit = reference(parameters.value.get("edit"));
  const add = parameters.value.has("add"), retranslate = parameters.value.has("retranslate");
  const draft = `${base}?${parameters.value}`; // so that a removal never includes an abandoned edit
  const [text, setText] = useState(drafts.get(draft) || (add ? routeExample(parameters.value.get("gateway") ?? undefined) : ""));
  const [message, setMessage] = useState("");
  const [strategy, setStrategy] = useState("");
  const [force, setForce] = useState(false);
  const [round, setRound] = useState(0);
  const [trial, setTrial] = useState<Trial>({});
  const removal = remove?.type === "document" ? { delete_documents: [remove.name] } : { delete: remove && [remove] };
  const rest = { ...removal, retranslate: retranslate || undefined, strategy: strategy || undefined };
  const set = useMemo(() => changeSet(text, rest), [text, strategy]);
  const body = text.trim() || remove || retranslate ? set.yaml || "{}" : ""; // a text may have only comments
  const forced = force ? "force=true" : "";

  useEffect(() => {
    if (edit) load(base, edit).then((stored) => setText(toYAML(stored)), (error) => setTrial({ error }));
  }, [edit?.type, edit?.name]);
  useEffect(() => { drafts.set(draft, text); }, [text]);

  const attempt = `${round} ${forced} ${body}`;
  useEffect(() => {
    if (!body) { setTrial({}); return; }
    let wanted = true;
    const settle = (result: Trial) => { if (wanted) setTrial({ of: attempt, set, ...result }); };
    const timer = setTimeout(() => {
      send<Changed>("POST", `${base}/changes?dry_run=true&content=true&${forced}`, body).then((changed) => settle({ changed }), (error) => settle({ error }));
    }, 400);
    return () => { wanted = false; clearTimeout(timer); };
  }, [attempt]);

  const { changed, error } = trial;
  const problem = error instanceof Problem ? error : undefined;
  const mistakes = problem && trial.set ? located(problem, trial.set) : [];
  const previewed = !!changed && trial.of === attempt;
  const { apply, question } = useProbedWrite(`${forced} ${body}`, previewed, async (probe) => {
    const { yaml } = changeSet(text, { ...rest, message: message || undefined, expect_revision: changed!.revision });
    const done = await send<Changed>("POST", query(base + "/changes", { force, probe }), yaml).catch((e) => {
      if (!isProbeRefusal(e)) setRound(round + 1); // somebody else may have changed the fleet
      throw e;
    });
    drafts.delete(draft);
    go(link(tenant, "fleets", fleet));
    return done.notices;
  });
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
          <Editor text={text} mistakes={mistakes} onText={setText} />
        </>
      )}
      {!body && (
        <div class="actions">
          <button type="button" onClick={() => setText(routeExample())}>Start with a Gateway and a route</button>
          <button type="button" onClick={() => setText(clusterExample)}>Start with an Envoy cluster</button>
        </div>
      )}
      {(retranslate || !mistakes.length) && <Trouble error={error} />}
      {(force || problem && passable.includes(problem.code)) && <label><input type="checkbox" checked={force} onChange={(e) => setForce(e.currentTarget.checked)} /> Force this change</label>}
      {changed && <Preview changed={changed} set={trial.set!} message={message} decision={allChanges(changed).length > 0 && (
        <>
          <div class="row filters">
            <label>Message <input value={message} placeholder="reason" onInput={(e) => setMessage(e.currentTarget.value)} /></label>
            <label>Strategy <select value={strategy} onChange={(e) => setStrategy(e.currentTarget.value)}>
              <option value="">fleet default</option>
              <option value="prove">prove: one proxy first</option>
              <option value="canary">canary: one proxy, 10%, 50%, all</option>
              <option value="zones">zones: one zone at a time</option>
              <option value="now">now: all at once</option>
            </select></label>
            <Button kind="main" work={apply} disabled={!previewed}>Apply</Button>
          </div>
          {question}
        </>
      )} />}
      <Command text={`ecpctl ${command} --fleet ${word(fleet)} --wait`} />
    </main>
  );
}

/** Reads a document or resource in the form that a change set takes. Aliases and a TTL need a wrapper. */
async function load(base: string, key: { type: string; name: string }): Promise<unknown> {
  if (key.type === "document") return { ...await get<GatewayDocument>(`${base}/documents/${encodeURIComponent(key.name)}`), status: undefined };
  const { name, aliases, ttl, resource } = await get<Resource>(`${base}/resources/${encodeURIComponent(key.type)}/${encodeURIComponent(key.name)}`);
  if (!aliases && !ttl) return resource;
  return { "@type": "type.googleapis.com/envoy.service.discovery.v3.Resource", name, aliases, ttl, resource };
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
