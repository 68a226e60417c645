// The audit log: who wrote what from where, and whose requests were denied.
import { hasRole, me, path, query } from "../client/api";
import { ChoiceFilter, Filter } from "../components/form";
import { useData } from "../client/live";
import { Badge, Command, Pager, Trouble, usePages, useTitle, word } from "../components/parts";
import { parameters } from "../client/route";
import { Rows } from "../components/rows";
import { formatDate, formatTime } from "../components/time";
import type { Audit, AuditEntry, AuditGrant } from "../wire";

export function AuditPage({ tenant }: { tenant: string }) {
  useTitle("Audit log");
  const [scope, chosen, by, outcome] = ["scope", "fleet", "by", "outcome"].map((name) => parameters.value.get(name) ?? "");
  // An administrator of single fleets must name one.
  const own = hasRole("admin", tenant, "") ? [] : me.value?.grants.filter((g) => g.role === "admin" && g.tenant === tenant).map((g) => g.fleet) ?? [];
  const fleet = chosen || own[0], pages = usePages([scope, fleet, by, outcome].join("\n"));
  const url = query(scope ? path("cluster", "audit") : path("tenants", tenant, "audit"), { fleet, by, outcome, limit: 50, cursor: pages.cursor });
  const { data, error } = useData<Audit>(url, { once: true, every: 5000 }); // denials cause no events
  if (error?.code === "archive_disabled") {
    return <main><h1>Audit log</h1><p>The audit log needs the Postgres archive, and this node has no database. The Events page shows recent changes.</p></main>;
  }
  return (
    <main>
      <h1>Audit log</h1>
      <div class="fields">
        {hasRole("admin", "", "") && <ChoiceFilter name="scope" label="Scope" choices={[["", `Tenant ${tenant}`], ["cluster", "Whole cluster"]]} />}
        <Filter name="fleet" label="Fleet" hint={own[0]} />
        <Filter name="by" label="User" />
        <ChoiceFilter name="outcome" label="Outcome" choices={[["", "Any"], ["applied", "Applied"], ["refused", "Denied"]]} />
      </div>
      <Trouble error={error} />
      {data?.items.length === 0 && <p class="empty">No matching entries.</p>}
      <Rows all={data?.items ?? []} head={<><th>Time</th><th>User</th><th>Action</th><th>{scope ? "Tenant and fleet" : "Fleet"}</th><th>Address</th><th>Request ID</th></>}>
        {(e) => (
          <tr>
            <td><time dateTime={e.at}>{formatDate(e.at)} <span class="whole">{formatTime(e.at)}</span></time></td>
            <td class="detail" title={e.credential}>{e.by || "–"}</td>
            <td>{e.outcome === "refused" && <><Badge state="rejected">denied</Badge> </>}{e.what.replaceAll("_", " ")} <small class="detail">{details(e)}</small></td>
            <td>{[scope && e.tenant, e.fleet].filter(Boolean).join("/") || "–"}</td>
            <td>{e.address || "–"}</td>
            <td><code>{e.request_id}</code></td>
          </tr>
        )}
      </Rows>
      <Pager pages={pages} next={data?.next} />
      <Command text={`ecpctl ${scope ? "" : `--tenant ${word(tenant)} `}audit`} />
    </main>
  );
}

/** Returns an entry's detail, followed by the fields that have no column. */
function details(e: AuditEntry): string {
  return [
    e.detail,
    e.grant && describeGrant(e.grant),
    e.previous_grant && `was ${describeGrant(e.previous_grant)}`,
    e.approval && `approval ${e.approval}`,
    e.outsider && "the caller has no role in this tenant",
  ].filter(Boolean).join(", ");
}

/** Returns a text such as "operator of fleet shop/edge for group web". */
function describeGrant(g: AuditGrant): string {
  const tenantOrCluster = g.tenant ? `tenant ${g.tenant}` : "the cluster";
  const scope = g.fleet ? `fleet ${g.tenant}/${g.fleet}` : tenantOrCluster;
  const holder = g.group ? `group ${g.group}` : g.subject || g.email;
  return `${g.role} of ${scope}${holder ? ` for ${holder}` : ""}`;
}
