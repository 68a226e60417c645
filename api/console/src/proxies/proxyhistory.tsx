// One proxy's past. It outlives the proxy's record.
import { ownFleets, path, query } from "../client/api";
import { Completeness, EventList } from "../cluster/events";
import { useData } from "../client/live";
import { Command, Trouble, word } from "../components/parts";
import { link } from "../client/route";
import type { Event, History } from "../wire";

export function ProxyHistory({ tenant, id, fleet: current }: { tenant: string; id: string; fleet?: string }) {
  // A user who may see only some fleets must name one. Others also see the proxy's past in other fleets.
  const own = ownFleets(tenant);
  const fleet = own.length ? current ?? own[0] : undefined;
  const concerns = ({ data }: Event) => data.proxy === id || Array.isArray(data.proxies) && data.proxies.includes(id);
  const { data, error } = useData<History>(query(path("tenants", tenant, "history"), { proxy: id, fleet, limit: 10 }), { when: concerns });
  return (
    <section aria-label="History">
      <h2>History</h2>
      <Trouble error={error} />
      {data?.items.length === 0 && <p class="empty">No events.</p>}
      <EventList tenant={tenant} events={data?.items ?? []} />
      {data?.next && <p><a href={query(link(tenant, "events"), { proxy: id, fleet })}>All events of this proxy</a></p>}
      <Completeness history={data} />
      <Command text={`ecpctl history --proxy ${word(id)}${fleet ? ` --fleet ${word(fleet)}` : ""}`} />
    </section>
  );
}
