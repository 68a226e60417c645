// The form that adds, changes and deletes a site.
import { useState } from "preact/hooks";
import { mayChange, path, Problem } from "../client/api";
import { Conflict } from "../changes/conflict";
import { Question, Refusal } from "../changes/refusal";
import { useRestoredInput } from "../changes/undone";
import { siteControls } from "./controls";
import { isSame } from "../components/compare";
import { allChanges } from "../components/diff";
import { describeDraft, draftOf, hasBackend, isPortOnly, mergeDraft, patchOf, type Draft } from "./draft";
import { Field, useDraft } from "../components/form";
import { needsTerms } from "../secrets/issuers";
import { useData } from "../client/live";
import { optionSections } from "./options";
import { Badge, Command, count, Panel, Trouble, useTitle, word } from "../components/parts";
import { type NewPasswords, Passwords } from "./passwords";
import { goAfterSave, link } from "../client/route";
import { useUnsaved } from "../client/unsaved";
import { Effect, type Settings, settingsOf, sitePath, useSiteBase, useSiteWrite } from "./sitewrite";
import type { FleetList, IssuerList, SecretList, Site } from "../wire";

export function NewSite({ tenant }: { tenant: string }) {
  useTitle("Add site");
  const { data, error } = useData<FleetList>(path("tenants", tenant, "fleets") + "?limit=100", { once: true });
  const fleets = data?.items.map((f) => f.name).filter((name) => mayChange(tenant, name));
  return (
    <main>
      <h1>Add site</h1>
      <Trouble error={error} />
      {fleets && <SiteForm tenant={tenant} fleets={fleets} place={{ host: "", fleet: fleets.length > 1 ? "" : fleets[0] ?? "edge" }} />}
    </main>
  );
}

export function EditSite({ tenant, fleet, host }: { tenant: string; fleet: string; host: string }) {
  useTitle("Edit " + host);
  const { data: site, error } = useData<Site>(sitePath(tenant, fleet, host), { once: true }), [deleting, setDeleting] = useState(false);
  const editable = !!site?.spec && mayChange(tenant, fleet), main = site?.alias_of ?? host;
  return (
    <main>
      <div class="row">
        <h1>Edit <a href={link(tenant, "sites", fleet, main)}>{main}</a></h1>
        {editable && <div class="actions"><button type="button" class="danger" onClick={() => setDeleting(true)}>Delete site</button></div>}
      </div>
      <Trouble error={error} />
      {editable ? <SiteForm tenant={tenant} place={{ host: main, fleet }} loaded={settingsOf(site)} />
        : site && <p>{site.spec ? "Editing this site needs the operator role." : "This site is defined by documents or Envoy resources. Edit those on its fleet's page."}</p>}
      {deleting && <Panel title={`Delete ${main}?`} dismiss="Cancel" close={() => setDeleting(false)}><Deletion tenant={tenant} fleet={fleet} host={main} /></Panel>}
    </main>
  );
}

/** fleets are the choices for a new site, and loaded has the settings of an existing one. */
function SiteForm({ tenant, place, loaded, fleets }: { tenant: string; place: { host: string; fleet: string }; loaded?: Settings; fleets?: string[] }) {
  const { restored, submitted } = useRestoredInput<{ base?: Settings; draft: Draft; message: string }>();
  const base = useSiteBase(sitePath(tenant, place.fleet, place.host), restored ? restored.base : loaded);
  const draftFor = (site?: Settings) => draftOf(place.host, place.fleet, site?.spec);
  const stored = draftFor(base.value), form = useDraft(restored?.draft ?? stored), { draft } = form;
  const [message, setMessage] = useState(restored?.message ?? "");
  const host = draft.host.trim().toLowerCase(), fleet = draft.fleet.trim(), patch = patchOf(draft, stored, !base.value);
  const mode = isPortOnly(draft) ? "none" : draft["tls.mode"];
  const { data: issuers } = useData<IssuerList>(mode === "auto" ? path("tenants", tenant, "issuers") : "", { once: true });
  const asksTerms = !!issuers && needsTerms(issuers.items, [host, ...draft.alias.split(/[\s,]+/).filter(Boolean)]);
  const { data: secrets } = useData<SecretList>(mode === "secret" ? path("tenants", tenant, "secrets") + "?limit=1000" : "", { kinds: /^secret_/ });
  const lacksBackend = !hasBackend(draft) && (!base.value || draft.backend !== stored.backend);
  const lacksCertificate = mode === "secret" && !draft["tls.secret"].trim();
  const ready = host && fleet && !lacksBackend && !lacksCertificate && JSON.stringify(patch) !== "{}";
  const [passwords, setPasswords] = useState<NewPasswords>(), leave = () => goAfterSave(link(tenant, "sites", fleet, host));
  useUnsaved(!passwords && (!!message || !isSame(draft, stored)));
  const write = useSiteWrite({
    method: "PATCH",
    url: ready ? sitePath(tenant, fleet, host) : "",
    body: patch,
    message: message || undefined,
    base: loaded && base,
    form: submitted({ base: base.value, draft, message }),
    done: (generated) => (generated ? setPasswords(generated) : leave()),
  });
  const { preview: result, refusal } = write;
  if (passwords) return <Passwords passwords={passwords} close={leave} />;

  const errors = refusal instanceof Problem ? refusal.errors : [], controls = siteControls(form, errors), { input, select, check } = controls;
  const fields = (
    <div class="card form">
      {fleets && (
        <div class="fields">
          {input("host", "Hostname", { placeholder: "shop.example.com" }, "Or :PORT, for any hostname over HTTP.")}
          {input("fleet", "Fleet", { list: "fleets" }, fleet && !fleets.includes(fleet) && "A missing fleet is created.")}
          <datalist id="fleets">{fleets.map((name) => <option key={name} value={name} />)}</datalist>
        </div>
      )}
      {select("backend", "Forward to", [["targets", "Addresses"], ["service", "A service"], ["redirect", "Another URL (redirect)"]])}
      {draft.backend === "service" ? input("service", "Service", { placeholder: "web" }, "A name from the Services page.")
        : draft.backend === "redirect" ? input("redirect", "Redirect to", { placeholder: "https://example.com" }, "The request's path and query are kept.")
        : input("targets", "Addresses", { placeholder: fleets ? "10.0.0.5:8080, 10.0.0.6:8080" : "as set in the documents" }, "HOST:PORT or https://HOST:PORT, separated by commas.")}
      {!isPortOnly(draft) && select("tls.mode", "HTTPS", [
        ...stored["tls.mode"] ? [] : [["", "As set in the documents"]], ["auto", "Automatic certificate"], ["secret", "Uploaded certificate"], ["none", "Off: HTTP only"],
      ])}
      {mode === "secret" && input("tls.secret", "Certificate", { list: "secrets" }, "The name of a secret. Upload one on the Certificates page.")}
      <datalist id="secrets">{secrets?.items.filter((s) => s.kind === "tls_certificate").map((s) => <option key={s.name} value={s.name} />)}</datalist>
      {!!issuers?.items.length && select("tls.issuer", "Issuer", [["", "Default"], ...issuers.items.map((i) => [i.name])])}
      {asksTerms && check("accept_terms", "Accept the CA's terms of service",
        <>The certificate comes from a public CA, by default <a href="https://letsencrypt.org/repository/" target="_blank" rel="noreferrer">Let's Encrypt</a>.</>)}
      {asksTerms && draft.accept_terms && input("email", "Contact email (optional)", { type: "email" })}
      {optionSections(controls, draft, stored)}
    </div>
  );

  // The fields have now taken their own errors; the preview shows the rest.
  const marked = controls.placed.size, allMarked = marked > 0 && marked === errors.length;
  const correction = `Correct the marked ${marked > 1 ? "fields" : "field"}.`;
  // A deleted site has no documents that could set its TLS mode.
  const merge = (theirs?: Settings) => form.replace(theirs ? mergeDraft(draft, stored, draftFor(theirs)) : { ...draft, "tls.mode": draft["tls.mode"] || "auto" });
  const changes = !!result && (allChanges(result.change ?? {}).length > 0 || !!result.actions?.length);
  const replaces = !!fleets && !!result?.previous;
  // The preview can be out of view, so the bar with Apply points to it.
  const status = () => {
    if (base.conflicts) return "Conflict: see the preview.";
    if (refusal) return allMarked ? correction : "Refused: see the preview.";
    if (!result) return ready ? "Checking…" : "";
    if (!changes) return "Nothing to change.";
    const remarks = [result.notices, result.change?.notices, result.change?.warnings].flatMap((list) => list ?? []).length + Number(replaces);
    return remarks ? `The preview has ${count(remarks, "warning or note", "warnings or notes")}.` : "";
  };
  return (
    <form class="site-form" onSubmit={write.apply}>
      <div class="split">
        {fields}
        <section class="card preview" aria-label="Preview">
          <h2>Preview</h2>
          <Conflict name="this site" base={base} show={(site) => describeDraft(draftFor(site))} mine={describeDraft(draft)}
            unconfirmed={write.unconfirmed} discard={(theirs) => form.replace(draftFor(theirs))} merge={merge} />
          {!ready && <p class="hint">{fleets ? "Enter a hostname and a backend" : "Change a field"} to see the effect. Nothing is saved until you click Apply.</p>}
          {allMarked && <p>{correction}</p>}
          <Refusal of={write} place={{ tenant, fleet }} marked={allMarked} />
          {replaces && <p><Badge state="absent">Warning</Badge> Fleet {fleet} already has this site, so this changes it.</p>}
          <Field label="Message (optional)">{(control) => <input {...control} value={message} placeholder="reason" onInput={(e) => setMessage(e.currentTarget.value)} />}</Field>
          <Effect of={result} message={message} />
        </section>
      </div>
      <div class="card apply">
        <Trouble error={write.failure} />
        {write.unconfirmed && patch.basic_auth_user && <p>If it was saved, the new users' passwords are lost: remove these users, and add them again.</p>}
        <Question of={write} />
        <div class="actions"><button class="main" disabled={!write.ready || !changes}>Apply</button><small>{status()}</small></div>
      </div>
    </form>
  );
}

function Deletion({ tenant, fleet, host }: { tenant: string; fleet: string; host: string }) {
  const write = useSiteWrite({
    method: "DELETE",
    url: sitePath(tenant, fleet, host),
    body: {},
    done: () => goAfterSave(link(tenant, "sites")),
  });
  const decision = <div class="actions"><button type="button" class="danger" disabled={!write.ready} onClick={write.apply}>Delete</button></div>;
  return (
    <>
      <p>The proxies of fleet {fleet} stop serving this site.</p>
      <Trouble error={write.failure} />
      <Refusal of={write} place={{ tenant, fleet }} />
      <Effect of={write.preview} decision={decision} />
      <Command text={`ecpctl expose ${word(host)} --delete --fleet ${word(fleet)}`} />
    </>
  );
}
