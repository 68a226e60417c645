// When certificates expire: those of the nodes, of connected proxies, and in secrets and documents. And how far those are that renew themselves.
import { collect, hasRole, mayChange, path, query, send } from "../client/api";
import { LocalCAs } from "./issuers";
import { useData } from "../client/live";
import { Badge, Button, Command, few, Pager, TimeLeft, Trouble, usePages, useTitle } from "../components/parts";
import { link } from "../client/route";
import { Rows } from "../components/rows";
import { namesOf, readSecrets } from "./secrets";
import { UploadButton } from "./upload";
import { Table } from "../components/table";
import { formatDate, formatDateTime } from "../components/time";
import type { Cluster, Expiry, ExpiryList, ManagedCertificate, ManagedCertificateList, SecretList } from "../wire";

const read = collect((c: ManagedCertificate) => c);

export function Expiries({ tenant }: { tenant: string }) {
  useTitle("Certificates");
  const pages = usePages("");
  const { data, error } = useData<ExpiryList>(query(path("tenants", tenant, "expiries"), { limit: 100, cursor: pages.cursor }), { kinds: /^(secret|proxy|revision|issuer)_/ });
  const { data: cluster } = useData<Cluster>(path("cluster"));
  const { data: secrets } = useData<SecretList>(path("tenants", tenant, "secrets") + "?limit=1000", { kinds: /^secret_/, read: readSecrets });
  const names = new Map(secrets?.items.map((s) => [s.name, s.certificates.slice(0, 1).flatMap(namesOf)]));
  const nodes = cluster?.nodes.filter((n) => n.certificate_expiry) ?? [];
  return (
    <main>
      <div class="row"><h1>Certificates</h1>{hasRole("operator", tenant) && <UploadButton tenant={tenant} />}</div>
      <Renewed tenant={tenant} />
      {hasRole("operator", tenant) && <LocalCAs tenant={tenant} />}
      <Trouble error={error} />
      {data && !data.items.length && !nodes.length && <p class="empty">No proxy, secret or node has a certificate yet.</p>}
      {(data?.items.length || nodes.length) ? (
        <Table>
          <thead><tr><th>Type</th><th>Name</th><th>Hostnames</th><th>Fleets</th><th>Expires</th></tr></thead>
          <tbody>
            {data?.items.map((x) => (
              <tr key={x.kind + x.name + x.fleets}>
                <td>{x.kind}</td>
                <td>{x.kind === "issuer" ? x.name : <a href={linkOf(tenant, x)}>{x.name}</a>}</td>
                <td>{few(x.kind === "secret" && names.get(x.name) || [])}</td>
                <td>{x.fleets ? few(x.fleets) : "all"}</td>
                <td><Until date={x.expires} soon={x.soon} /></td>
              </tr>
            ))}
            {!pages.depth && nodes.map((n) => (
              <tr key={n.id}>
                <td>node</td><td><a href={link(tenant, "cluster")}>{n.id}</a></td><td>–</td><td>–</td>
                <td><Until date={n.certificate_expiry!} /></td>
              </tr>
            ))}
          </tbody>
        </Table>
      ) : null}
      <Pager pages={pages} next={data?.next} />
      <Command text="ecpctl certificates expiries" />
    </main>
  );
}

function linkOf(tenant: string, x: Expiry): string {
  if (x.kind === "document") return link(tenant, "fleets", x.fleets![0]!);
  return link(tenant, x.kind === "proxy" ? "proxies" : "secrets", x.name);
}

/** Shows nothing if the tenant has no automatic certificates. */
function Renewed({ tenant }: { tenant: string }) {
  // Not every change of the schedule is an event.
  const { data, reload } = useData<ManagedCertificateList>(path("tenants", tenant, "certificates") + "?limit=1000",
    { kinds: /^(certificate|secret)_/, read, busy: ({ items }) => items.some((c) => !c.status.renews) });
  if (!data?.items.length) return null;
  const renew = (name: string) => send("POST", path("tenants", tenant, "certificates", name, "renew")).then(reload), operator = mayChange(tenant);
  return (
    <section aria-label="Automatic certificates">
      <h2>Automatic certificates</h2>
      <Rows all={data.items} more={!!data.next} head={<><th>Certificate</th><th>Names</th><th>Expires</th><th>Next renewal</th><th>State</th>{operator && <th>Action</th>}</>}>
        {({ name, names, status: { state, expires, renews, retries, detail } }) => (
          <tr key={name}>
            <td><a href={link(tenant, "secrets", name)}>{name}</a></td>
            <td>{few(names)}</td>
            <td>{expires ? <Until date={expires} /> : "–"}</td>
            <td><NextOrder at={renews ?? retries} /></td>
            <td><Badge state={state} />{detail && <small class="detail"> {detail}</small>}</td>
            {operator && <td><Button work={() => renew(name)}>Renew now</Button></td>}
          </tr>
        )}
      </Rows>
      <Command text="ecpctl certificates list" />
    </section>
  );
}

function NextOrder({ at }: { at?: string }) {
  return at ? <time dateTime={at}>{formatDateTime(at)}</time> : <>–</>;
}

function Until({ date, soon = false }: { date: string; soon?: boolean }) {
  return <><TimeLeft until={date} soon={soon} /> <small class="whole">{formatDate(date)}</small></>;
}
