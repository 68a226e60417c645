// The services of a tenant.
import { collect, path, query, type List } from "../client/api";
import { endpointsOf } from "./assignment";
import { useData } from "../client/live";
import { Ago, Badge, Command, few, Trouble, useTitle } from "../components/parts";
import { link, parameters, setParameter } from "../client/route";
import { Rows } from "../components/rows";
import { matches, searched, SearchField } from "../components/search";
import { fleetsOf } from "../components/uses";
import type { Endpoints } from "../wire";

interface Service { name: string; endpoints: number; fleets: string[]; at: string; by: string }

const read = collect(({ service, resource, used_by, at, by }: Endpoints): Service => (
  { name: service, endpoints: endpointsOf(resource).length, fleets: fleetsOf(used_by), at, by }));

export function Services({ tenant }: { tenant: string }) {
  useTitle("Services");
  const search = searched(), deleted = parameters.value.has("deleted");
  const { data, error } = useData<List<Service>>(query(path("tenants", tenant, "endpoints"), { limit: 1000, used_by: true, deleted }), { kinds: /^(endpoints|revision)_/, read });
  const found = data?.items.filter((s) => matches(search, s.name, s.by, ...s.fleets)) ?? [];
  return (
    <main>
      <h1>Services</h1>
      <div class="row filters">
        <SearchField label="Search services" hint="name, fleet, author" />
        <select aria-label="Filter services" value={deleted ? "deleted" : ""} onChange={(e) => setParameter("deleted", e.currentTarget.value)}>
          <option value="">Current services</option>
          <option value="deleted">Deleted services</option>
        </select>
      </div>
      <Trouble error={error} />
      {data && !found.length && <p class="empty">{search ? "No matching services." : deleted ? "No service has been deleted." : <>No services yet. Create one with <code>ecpctl endpoints put</code>.</>}</p>}
      <Rows all={found} more={!!data?.next} head={<><th>Service</th><th>Endpoints</th><th>Used by</th><th>Last change</th></>}>
        {(s) => (
          <tr key={s.name}>
            <td><a href={link(tenant, "services", s.name)}>{s.name}</a></td>
            <td>{s.endpoints || <Badge state="absent">none</Badge>}</td>
            <td>{few(s.fleets)}</td>
            <td><Ago at={s.at} /> by {s.by}</td>
          </tr>
        )}
      </Rows>
      <Command text={"ecpctl endpoints list" + (deleted ? " --deleted" : "")} />
    </main>
  );
}
