// The secrets of a tenant. The API never has their content, only what certificates say and the names of keys.
import { collect, hasRole, path } from "../client/api";
import { GoBack } from "../components/back";
import { useData } from "../client/live";
import { Ago, Command, few, TimeLeft, Trouble, useTitle, word } from "../components/parts";
import { link, parameters } from "../client/route";
import { Rows } from "../components/rows";
import { matches, searched, SearchField } from "../components/search";
import { UploadButton } from "./upload";
import { fleetsOf, Uses } from "../components/uses";
import { formatDateTime } from "../components/time";
import type { Certificate, PastSecret, PastSecretList, Secret, SecretList } from "../wire";

const kinds = /^secret_/;

export const readSecrets = collect((s: Secret) => s);

export function Secrets({ tenant }: { tenant: string }) {
  useTitle("Secrets");
  const search = searched();
  const { data, error } = useData<SecretList>(path("tenants", tenant, "secrets") + "?limit=1000&used_by=true", { kinds: /^(secret|revision)_/, read: readSecrets });
  const found = data?.items.filter((s) => matches(search, s.name, s.kind, s.by, ...s.certificates.flatMap(namesOf), ...s.keys ?? [], ...fleetsOf(s.used_by))) ?? [];
  return (
    <main>
      <div class="row"><h1>Secrets</h1>{hasRole("operator", tenant) && <UploadButton tenant={tenant} />}</div>
      <div class="row filters"><SearchField label="Search secrets" hint="name, domain, kind, fleet" /></div>
      <Trouble error={error} />
      {data && !found.length && <p class="empty">{search ? "No matching secrets." : <>No secrets yet. Create one with <code>ecpctl secrets put</code>.</>}</p>}
      <Rows all={found} more={!!data?.next} head={<><th>Secret</th><th>Expires</th><th>Names</th><th>Kind</th><th>Used by</th><th>Last change</th></>}>
        {(s) => (
          <tr key={s.name}>
            <td><a href={link(tenant, "secrets", s.name)}>{s.name}</a></td>
            <td><Expiry of={s.expires ? [{ not_after: s.expires }] : s.certificates} /></td>
            <td>{few(s.keys ?? [...new Set(s.certificates.flatMap(namesOf))])}</td>
            <td>{kindOf(s)}</td>
            <td>{few(fleetsOf(s.used_by))}</td>
            <td><Ago at={s.at} /> by {s.by}</td>
          </tr>
        )}
      </Rows>
      <Command text="ecpctl secrets list" />
    </main>
  );
}

export function SecretPage({ tenant, name }: { tenant: string; name: string }) {
  useTitle(`${name} · Secrets`);
  const base = path("tenants", tenant, "secrets", name);
  const { data: s, error, reload } = useData<Secret>(base, { kinds });
  const { data: past, reload: reloadPast } = useData<PastSecretList>(base + "/history", { kinds });
  const back = Number(parameters.value.get("back"));
  const earlier = past?.items.find((p) => p.n === back);
  if (!s) return <main><h1>{name}</h1><Trouble error={error} /></main>;
  return (
    <main>
      <div class="row">
        <h1>{name}</h1><span>{kindOf(s)}</span>
        {s.kind === "tls_certificate" && (s.fleets ?? [""]).every((fleet) => hasRole("operator", tenant, fleet)) && <UploadButton tenant={tenant} name={name} />}
      </div>
      <dl class="facts">
        <dt>Last change</dt><dd><Ago at={s.at} /> by {s.by}</dd>
        {s.expires && <><dt>Expires</dt><dd><Expiry of={[{ not_after: s.expires }]} /></dd></>}
        {s.keys && <><dt>Keys</dt><dd>{s.keys.join(", ")}</dd></>}
        {s.client_id && <><dt>Client ID</dt><dd>{s.client_id}</dd></>}
        <dt>Available to</dt><dd>{s.fleets?.join(", ") ?? "all fleets"}</dd>
        <dt>Used by</dt><dd><Uses tenant={tenant} of={{ secret: name }} /></dd>
      </dl>
      {earlier && (
        <GoBack base={base} kind="secret" name={name} to={back} done={() => { reload(); reloadPast(); }}>
          <p>This version is available to {earlier.fleets?.join(", ") ?? "all fleets"}.</p>
          <Certificates all={earlier.certificates} />
        </GoBack>
      )}
      <Certificates all={s.certificates} />
      {past && past.items.length > 0 && <Past tenant={tenant} name={name} past={past.items} />}
      <Command text={`ecpctl secrets history ${word(name)}`} />
    </main>
  );
}

function Certificates({ all }: { all: Certificate[] }) {
  return (
    <Rows all={all} head={<><th>Certificate</th><th>Expires</th><th>Names</th><th>Issuer</th><th>SHA-256</th></>}>
      {(c) => (
        <tr key={c.fingerprint}>
          <td>{c.subject || "–"}</td>
          <td><Expiry of={[c]} /><small class="reason">{formatDateTime(c.not_after)}</small></td>
          <td>{c.dns_names?.join(", ") || "–"}</td>
          <td>{c.issuer}</td>
          <td><code>{c.fingerprint}</code></td>
        </tr>
      )}
    </Rows>
  );
}

function Past({ tenant, name, past }: { tenant: string; name: string; past: PastSecret[] }) {
  // An operator of some fleets may bring back what is for them; the API decides.
  const may = hasRole("operator", tenant);
  return (
    <section aria-label="Previous versions">
      <h2>Previous versions</h2>
      <Rows all={past} head={<><th>Version</th><th>Expires</th><th>Created</th><th>Replaced</th><th>Action</th></>}>
        {(p) => (
          <tr key={p.n}>
            <td>{p.n}</td>
            <td><Expiry of={p.certificates} /></td>
            <td><Ago at={p.at} /> by {p.by}</td>
            <td><Ago at={p.until} /></td>
            <td>{may && <a href={`${link(tenant, "secrets", name)}?back=${p.n}`}>roll back to {p.n}</a>}</td>
          </tr>
        )}
      </Rows>
    </section>
  );
}

/** When the first of the certificates expires. */
function Expiry({ of }: { of: Pick<Certificate, "not_after">[] }) {
  return of.length ? <TimeLeft until={Math.min(...of.map((c) => Date.parse(c.not_after)))} /> : <>–</>;
}

export function namesOf(c: Certificate): string[] { return c.dns_names ?? [c.subject]; }

function kindOf({ kind }: Secret): string { return kind.replaceAll("_", " "); }
