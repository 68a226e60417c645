// The form that adds, changes and deletes a site. It sends only the fields that were changed, so edits to the site's documents survive.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { mayChange, path, Problem, query, send } from "./api";
import { passable, Reach } from "./change";
import { allChanges, Changes, Remarks } from "./diff";
import { isProbeRefusal, useProbedWrite } from "./findings";
import { Field, useDraft, useDryRun, useSubmit } from "./form";
import { Advice } from "./health";
import { useData } from "./live";
import { Badge, Button, Command, Panel, Trouble, useTitle, word } from "./parts";
import { optionDraft, optionFields, optionPatch, Passwords } from "./options";
import { go, link } from "./route";
import { sitePath } from "./site";
import type { FleetList, IssuerList, SecretList, Site, SiteChanged, SitePatch, SiteSpec } from "./wire";

/** The labels of the checkbox that overrides a refusal. */
const overrides: Record<string, string> = {
  site_edited: "Overwrite the edit in the site's documents", host_in_use: "Take the hostname from the other route",
  ...Object.fromEntries(passable.map((code) => [code, "Force this change"])),
};

/** Returns the texts of the form. Their names are the paths of the API's errors. */
function draftOf(host: string, fleet: string, spec?: SiteSpec) {
  return {
    host, fleet, "backend": spec?.redirect ? "redirect" : spec?.service ? "service" : "targets",
    "redirect": spec?.redirect ?? "", "targets": spec?.targets?.join(", ") ?? "", "service": spec?.service ?? "",
    "tls.mode": spec ? spec.tls?.mode ?? "" : "auto", "tls.secret": spec?.tls?.mode === "secret" && spec.tls.secret || "", "tls.issuer": spec?.tls?.issuer ?? "",
    "accept_terms": "", "email": "", "http_port": String(spec?.http_port ?? ""), "https_port": String(spec?.https_port ?? ""),
    "bind": spec?.bind ?? "", "gateway": spec?.gateway ?? "", "access_log": spec?.access_log?.join(", ") ?? "",
    ...optionDraft(spec),
  };
}

type Draft = ReturnType<typeof draftOf>;

/** Returns the fields that differ from the stored ones. An emptied field becomes null, which resets it. */
function patchOf(draft: Draft, stored: Draft, isNew: boolean): SitePatch {
  const text = (name: keyof Draft) => draft[name].trim(), differs = (name: keyof Draft) => text(name) !== stored[name];
  const field = <T,>(name: keyof Draft, parse: (text: string) => T) => (!differs(name) ? undefined : text(name) ? parse(text(name)) : null);
  const list = (text: string) => text.split(/[\s,]+/).filter(Boolean), mode = draft["tls.mode"] as "auto" | "secret" | "none";
  const tls = mode === "secret" ? { mode, secret: text("tls.secret") } : { mode, issuer: mode === "auto" && text("tls.issuer") || undefined };
  const tlsDiffers = isNew || differs("tls.mode") || mode === "secret" && differs("tls.secret") || mode === "auto" && differs("tls.issuer");
  return {
    ...(draft.backend === "targets" && { targets: field("targets", list) }),
    ...(draft.backend === "service" && { service: field("service", String) }),
    ...(draft.backend === "redirect" && { redirect: field("redirect", String) }),
    tls: tlsDiffers ? tls : undefined,
    ...(mode === "auto" && draft.accept_terms && { accept_terms: true, email: text("email") || undefined }),
    http_port: field("http_port", Number), https_port: mode === "none" ? undefined : field("https_port", Number),
    bind: field("bind", String), gateway: field("gateway", String), access_log: field("access_log", list),
    ...optionPatch(draft, stored),
  };
}

export function NewSite({ tenant }: { tenant: string }) {
  useTitle("Add site");
  const { data, error } = useData<FleetList>(path("tenants", tenant, "fleets") + "?limit=100", { once: true });
  const fleets = data?.items.map((f) => f.name).filter((name) => mayChange(tenant, name));
  return (
    <main>
      <h1>Add site</h1>
      <Trouble error={error} />
      {fleets && <SiteForm tenant={tenant} fleets={fleets} initial={draftOf("", fleets.length > 1 ? "" : fleets[0] ?? "edge")} />}
    </main>
  );
}

export function EditSite({ tenant, fleet, host }: { tenant: string; fleet: string; host: string }) {
  useTitle("Edit " + host);
  const { data: site, error } = useData<Site>(sitePath(tenant, fleet, host), { once: true }), [deleting, setDeleting] = useState(false);
  const editable = !!site?.spec && mayChange(tenant, fleet);
  return (
    <main>
      <div class="row">
        <h1>Edit <a href={link(tenant, "sites", fleet, host)}>{host}</a></h1>
        {editable && <div class="actions"><button type="button" class="danger" onClick={() => setDeleting(true)}>Delete site</button></div>}
      </div>
      <Trouble error={error} />
      {editable ? <SiteForm tenant={tenant} initial={draftOf(host, fleet, site.spec)} />
        : site && <p>{site.spec ? "Editing this site needs the operator role." : "This site is defined by documents or Envoy resources. Edit those on its fleet's page."}</p>}
      {deleting && <Panel title={`Delete ${host}?`} dismiss="Cancel" close={() => setDeleting(false)}><Deletion tenant={tenant} fleet={fleet} host={host} /></Panel>}
    </main>
  );
}

/** Previews a write, and performs it for the revision that was previewed. A forced write applies only to the body that was refused. */
function useSiteWrite(method: string, url: string, body: SitePatch) {
  const request = url && url + JSON.stringify(body), [forced, setForced] = useState({ request: "", code: "" });
  const force = !!request && forced.request === request, [round, setRound] = useState(0);
  const write = (dry_run: boolean, more?: SitePatch, probe?: string) => (
    send<SiteChanged>(method, query(url, { dry_run, content: dry_run, force, probe, create: method === "PATCH" }), { ...body, ...more }));
  const { result, error } = useDryRun(request && `${round} ${force} ${request}`, () => write(true));
  const code = force ? forced.code : error instanceof Problem ? error.code : "";
  const override = overrides[code] && (
    <label><input type="checkbox" name="force" checked={force} onChange={() => setForced({ request: force ? "" : request, code })} /> {overrides[code]}</label>
  );
  const apply = (message?: string, probe?: string) => write(false, { message, expect_revision: result?.change?.revision }, probe).catch((e) => {
    if (!isProbeRefusal(e)) setRound(round + 1); // somebody else may have changed the fleet
    throw e;
  });
  return { result, error, override, apply };
}

/** fleets are the choices for a new site. */
function SiteForm({ tenant, initial, fleets }: { tenant: string; initial: Draft; fleets?: string[] }) {
  const [stored] = useState(initial), { draft, set, bind } = useDraft(stored), [message, setMessage] = useState("");
  const host = draft.host.trim().toLowerCase(), fleet = draft.fleet.trim(), mode = draft["tls.mode"], patch = patchOf(draft, stored, !!fleets);
  const { data: issuers } = useData<IssuerList>(mode === "auto" ? path("tenants", tenant, "issuers") : "", { once: true });
  const { data: secrets } = useData<SecretList>(mode === "secret" ? path("tenants", tenant, "secrets") + "?limit=1000" : "", { kinds: /^secret_/ });
  const backend = draft.backend as "targets" | "service" | "redirect", lacksBackend = !draft[backend].trim() && (!!fleets || backend !== stored.backend);
  const ready = host && fleet && !lacksBackend && (mode !== "secret" || draft["tls.secret"].trim()) && JSON.stringify(patch) !== "{}";
  const { result, error: refusal, override, apply } = useSiteWrite("PATCH", ready ? sitePath(tenant, fleet, host) : "", patch);
  const [passwords, setPasswords] = useState<Record<string, string>>(), leave = () => go(link(tenant, "sites", fleet, host));
  const probed = useProbedWrite(JSON.stringify([fleet, host, patch]), !!result, async (probe) => {
    const done = await apply(message || undefined, probe);
    if (done.passwords) setPasswords(done.passwords);
    else leave();
    return done.change?.notices;
  });
  const { busy, error, onSubmit } = useSubmit(probed.apply);
  if (passwords) return <Passwords passwords={passwords} close={leave} />;

  // Each field takes its own errors while the form is drawn; the preview shows the rest.
  const errors = refusal instanceof Problem ? refusal.errors : [], placed = new Set<unknown>();
  const errorsAt = (name: string) => errors.filter((e) => [name, name.replace(".mode", "")].includes(e.path.replace(/\[\d+\]$/, "")) && placed.add(e)).map((e) => e.detail);
  const input = (name: keyof Draft, label: string, attributes: object, hint?: ComponentChildren) => (
    <Field key={name} label={label} hint={hint} errors={errorsAt(name)}>{(control) => <input {...control} {...bind(name)} {...attributes} />}</Field>
  );
  const select = (name: keyof Draft, label: string, choices: string[][]) => (
    <Field key={name} label={label} errors={errorsAt(name)}>
      {(control) => <select {...control} {...bind(name)}>{choices.map(([value, text]) => <option key={value} value={value}>{text ?? value}</option>)}</select>}
    </Field>
  );
  const area = (name: keyof Draft, label: string, hint: string) => (
    <Field key={name} label={label} hint={hint} errors={errorsAt(name)}>{(control) => <textarea {...control} {...bind(name)} rows={3} />}</Field>
  );
  const check = (name: keyof Draft, label: string, hint?: string) => (
    <Field key={name} label={label} hint={hint} errors={errorsAt(name)}>
      {(control) => <input {...control} name={name} type="checkbox" checked={!!draft[name]} onChange={(e) => set(name, e.currentTarget.checked ? "yes" : "")} />}
    </Field>
  );
  const port = { type: "number", min: 1, max: 65535 };
  return (
    <form class="split" onSubmit={onSubmit}>
      <div class="card form">
        {fleets && (
          <div class="fields">
            {input("host", "Hostname", { placeholder: "shop.example.com" })}
            {input("fleet", "Fleet", { list: "fleets" }, fleet && !fleets.includes(fleet) && "A missing fleet is created.")}
            <datalist id="fleets">{fleets.map((name) => <option key={name} value={name} />)}</datalist>
          </div>
        )}
        {select("backend", "Forward to", [["targets", "Addresses"], ["service", "A service"], ["redirect", "Another URL (redirect)"]])}
        {backend === "service" ? input("service", "Service", { placeholder: "web" }, "A name from the Services page.")
          : backend === "redirect" ? input("redirect", "Redirect to", { placeholder: "https://example.com" }, "The request's path and query are kept.")
          : input("targets", "Addresses", { placeholder: fleets ? "10.0.0.5:8080, 10.0.0.6:8080" : "as set in the documents" }, "HOST:PORT or https://HOST:PORT, separated by commas.")}
        {select("tls.mode", "HTTPS", [
          ...stored["tls.mode"] ? [] : [["", "As set in the documents"]], ["auto", "Automatic certificate (ACME)"], ["secret", "Uploaded certificate"], ["none", "Off: HTTP only"],
        ])}
        {mode === "secret" && input("tls.secret", "Certificate", { list: "secrets" }, "The name of a secret. Upload one on the Certificates page.")}
        <datalist id="secrets">{secrets?.items.filter((s) => s.kind === "tls_certificate").map((s) => <option key={s.name} value={s.name} />)}</datalist>
        {!!issuers?.items.length && select("tls.issuer", "Issuer", [["", "Default"], ...issuers.items.map((i) => [i.name])])}
        {issuers?.items.length === 0 && (
          <>
            <Field label="Accept the CA's terms of service" errors={errorsAt("accept_terms")}
              hint={<>The tenant has no issuer yet, so this creates one, by default for <a href="https://letsencrypt.org/repository/" target="_blank" rel="noreferrer">Let's Encrypt</a>.</>}>
              {(control) => <input {...control} name="accept_terms" type="checkbox" checked={!!draft.accept_terms} onChange={(e) => set("accept_terms", e.currentTarget.checked ? "yes" : "")} />}
            </Field>
            {input("email", "Contact email (optional)", { type: "email" })}
          </>
        )}
        {optionFields({ draft, stored, input, select, area, check })}
        <h2>Listener</h2>
        <div class="fields">
          {input("http_port", "HTTP port", { ...port, placeholder: "80" })}
          {mode !== "none" && input("https_port", "HTTPS port", { ...port, placeholder: "443" })}
          {input("bind", "Bind address", { placeholder: "0.0.0.0" })}
        </div>
        <div class="fields">
          {input("gateway", "Gateway", { placeholder: "default/expose" })}
          {input("access_log", "Access logs", { placeholder: "none" }, "stdout, json or otlp; per Gateway.")}
        </div>
      </div>
      <section class="card" aria-label="Preview">
        <h2>Preview</h2>
        {!ready && <p class="hint">{fleets ? "Enter a hostname and a backend" : "Change a field"} to see the effect. Nothing is saved until you click Apply.</p>}
        {placed.size > 0 && placed.size === errors.length ? <p>Correct the marked {placed.size > 1 ? "fields" : "field"}{override && ", or override"}.</p> : <Trouble error={refusal} />}
        {override}
        {fleets && result?.previous && <p><Badge state="absent">Warning</Badge> Fleet {fleet} already has this site, so this changes it.</p>}
        {result && <Effect of={result} />}
        <Field label="Message (optional)">{(control) => <input {...control} value={message} placeholder="reason" onInput={(e) => setMessage(e.currentTarget.value)} />}</Field>
        <Trouble error={error} />
        <div class="actions"><button class="main" disabled={busy || !result || !allChanges(result.change ?? {}).length && !result.actions?.length}>Apply</button></div>
        {probed.question}
        {result?.change && <Changes changed={result.change.changed} documents={result.change.documents} />}
      </section>
    </form>
  );
}

function Effect({ of: { change, actions, notices, fleet, fleet_created } }: { of: SiteChanged }) {
  return (
    <>
      {fleet_created && <p>This creates the fleet <b>{fleet}</b>.</p>}
      {change && <Reach changed={change} />}
      {actions?.map((text) => <p class="detail"><Advice text={text} /></p>)}
      <Remarks warnings={change?.warnings} notices={[...notices ?? [], ...change?.notices ?? []]} />
    </>
  );
}

function Deletion({ tenant, fleet, host }: { tenant: string; fleet: string; host: string }) {
  const { result, error, override, apply } = useSiteWrite("DELETE", sitePath(tenant, fleet, host), {});
  return (
    <>
      <p>The proxies of fleet {fleet} stop serving this site.</p>
      <Trouble error={error} />
      {override}
      {result && <Effect of={result} />}
      <div class="actions"><Button kind="danger" disabled={!result} work={() => apply().then(() => go(link(tenant, "sites")))}>Delete</Button></div>
      {result?.change && <Changes changed={result.change.changed} documents={result.change.documents} />}
      <Command text={`ecpctl expose ${word(host)} --delete --fleet ${word(fleet)}`} />
    </>
  );
}
