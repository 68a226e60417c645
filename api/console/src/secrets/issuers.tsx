// Local CAs: their root certificates, and the names that they cover.
import { path } from "../client/api";
import { useData } from "../client/live";
import { Command, few, word } from "../components/parts";
import { Table } from "../components/table";
import type { Issuer, IssuerList } from "../wire";

/** Reports whether a new site with these names would need an ACME issuer, which the tenant lacks. */
export function needsTerms(issuers: Issuer[], names: string[]): boolean {
  if (issuers.some((x) => !x.local)) return false;
  const domains = issuers.flatMap((x) => x.local?.domains ?? []);
  const isCovered = (name: string) => domains.some((domain) => name === domain || name.endsWith("." + domain));
  return !names.every((name) => isCovered(name.toLowerCase().replace(/\.$/, "")));
}

/** Renders nothing unless the tenant has a local CA. */
export function LocalCAs({ tenant }: { tenant: string }) {
  const { data } = useData<IssuerList>(path("tenants", tenant, "issuers") + "?limit=1000", { kinds: /^issuer_/ });
  const local = data?.items.flatMap((x) => x.local ? [{ name: x.name, ...x.local }] : []) ?? [];
  if (!local[0]) return null;
  return (
    <section aria-label="Local CAs">
      <h2>Local CAs</h2>
      <p>Install the root certificate on each client. Clients accept it only for these domains and their subdomains.</p>
      <Table>
        <thead><tr><th>Issuer</th><th>Domains</th><th>Root certificate</th></tr></thead>
        <tbody>
          {local.map(({ name, domains, root }) => (
            <tr key={name}>
              <td>{name}</td>
              <td>{few(domains)}</td>
              <td><a href={"data:application/x-pem-file," + encodeURIComponent(root)} download={name + ".pem"}>Download</a></td>
            </tr>
          ))}
        </tbody>
      </Table>
      <Command text={`ecpctl issuers get ${word(local[0].name)} --root`} />
    </section>
  );
}
