// Which fleets use the endpoints of a service, or a secret.
import { path, query } from "../client/api";
import { useData } from "../client/live";
import { count, Trouble } from "./parts";
import { link } from "../client/route";
import type { FleetList, Use } from "../wire";

const mostFleets = 50;
const mostNames = 5;

/** Names the fleets that have the resources. */
export function fleetsOf(uses: Use[] = []): string[] { return [...new Set(uses.map((u) => u.fleet))]; }

export function Uses({ tenant, of }: { tenant: string; of: { endpoints: string } | { secret: string } }) {
  const { data, error } = useData<FleetList>(query(path("tenants", tenant, "fleets"), { ...of, limit: mostFleets }), { kinds: /^revision_/ });
  return (
    <>
      <Trouble error={error} />
      {data?.items.map((f) => (
        <div key={f.name}>
          <a href={link(tenant, "fleets", f.name, "config")}>{f.name}</a>: {f.uses?.slice(0, mostNames).map((r) => `${r.type} ${r.name}`).join(", ")}
          {f.uses && f.uses.length > mostNames && ` and ${count(f.uses.length - mostNames, "other")}`}
        </div>
      ))}
      {data?.next && <div>and more fleets</div>}
      {data?.items.length === 0 && "no fleets"}
    </>
  );
}
