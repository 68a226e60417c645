// What has happened in a tenant, newest first, and what happens now.
import { cause } from "../machines/agent";
import { ownFleets, path, query } from "../client/api";
import { summary } from "../components/diff";
import { ChoiceFilter, Filter } from "../components/form";
import { events, useData } from "../client/live";
import { Ago, Command, count, few, Pager, Trouble, usePages, useTitle, withoutOverrides, word } from "../components/parts";
import { link, parameters, setParameter } from "../client/route";
import { formatDateTime } from "../components/time";
import type { Event, History } from "../wire";

const filterNames = ["fleet", "proxy", "kind", "by", "since", "until"];

/** Returns the exact filters in the page's address that have a value. They are also the flags of ecpctl history. */
function chosenFilters(defaultFleet?: string): [name: string, value: string][] {
  return filterNames.flatMap((name) => {
    const value = parameters.value.get(name) ?? (name === "fleet" && defaultFleet);
    return value ? [[name, value]] : [];
  });
}

/** Converts a filter for the API, which needs a full time where ecpctl takes a day in UTC. */
function forAPI([name, value]: [string, string]): [string, string] {
  const isDay = (name === "since" || name === "until") && /^\d{4}-\d\d-\d\d$/.test(value);
  return [name, isDay ? value + "T00:00:00Z" : value];
}

export function Events({ tenant }: { tenant: string }) {
  useTitle("Events");
  const own = ownFleets(tenant); // such a user cannot read the events of the whole tenant
  const filters = chosenFilters(own[0]);
  const pages = usePages(JSON.stringify(filters));
  const url = query(path("tenants", tenant, "history"), { ...Object.fromEntries(filters.map(forAPI)), limit: 200, cursor: pages.cursor });
  // Only the server applies the filters, so a filtered list is read again instead of following the stream.
  const live = filters.length === 0 && pages.depth === 0;
  const { data, error } = useData<History>(url, { once: true, every: live || pages.depth > 0 ? undefined : 5000 });
  const search = parameters.value.get("search") ?? "";
  const all = new Map([...(data?.items ?? []), ...(live ? events.value : [])].map((e) => [e.tenant_seq, e]));
  const shown = [...all.values()].sort((a, b) => b.tenant_seq - a.tenant_seq)
    .filter((e) => `${e.fleet} ${e.kind} ${e.by} ${describe(e)}`.toLowerCase().includes(search.toLowerCase()));
  const hasOtherPages = !!data?.next || pages.depth > 0;
  const flags = filters.map(([name, value]) => ` --${name} ${word(value)}`).join("");
  return (
    <main>
      <h1>Events</h1>
      <div class="fields">
        {own.length ? <ChoiceFilter name="fleet" label="Fleet" choices={own.map((name, i) => [i ? name : "", name])} /> : <Filter name="fleet" label="Fleet" />}
        <Filter name="proxy" label="Proxy" />
        <Filter name="kind" label="Kind" hint="revision_created" />
        <Filter name="by" label="User" />
        <Filter name="since" label="From (UTC)" type="date" />
        <Filter name="until" label="Before (UTC)" type="date" />
      </div>
      <div class="row filters"><input type="search" placeholder="Search this page" aria-label="Search events" value={search} onInput={(e) => setParameter("search", e.currentTarget.value)} /></div>
      {search && hasOtherPages && (
        <p role="status">The search covers only the {count(all.size, "event")} on this page. The filters above cover the whole history.</p>
      )}
      <Completeness history={data} />
      {data && shown.length === 0 && <p class="empty">No matching events.</p>}
      <Trouble error={error} />
      <EventList tenant={tenant} events={shown} />
      <Pager pages={pages} next={data?.next} />
      <Command text={`ecpctl --tenant ${word(tenant)} ${live ? "events --follow" : "history" + flags}`} />
    </main>
  );
}

/** Says how far back a history from the nodes' memory reaches. */
export function Completeness({ history }: { history?: History }) {
  if (!history?.complete_since) return null;
  const why = history.archive === "down" ? "The archive is down" : "There is no archive";
  return <p><small>{why}, so the history is complete only since {formatDateTime(history.complete_since)}.</small></p>;
}

export function EventList({ tenant, events: shown }: { tenant: string; events: Event[] }) {
  return (
    <ul class="events">
      {shown.map((e) => (
        <li key={e.tenant_seq}>
          <details>
            <summary><Ago at={e.at} /> <span>{e.fleet && <b>{e.fleet} </b>}{describe(e)}{e.by !== "xds" && <small> by {e.by}</small>}</span></summary>
            {e.fleet && <p>Fleet <a href={link(tenant, "fleets", e.fleet)}>{e.fleet}</a></p>}
            <pre tabIndex={0}>{JSON.stringify(e, null, 2)}</pre>
          </details>
        </li>
      ))}
    </ul>
  );
}

/** Says in a sentence what an event is about. */
export function describe(event: Pick<Event, "kind" | "data">): string {
  const { approval } = event.data as { approval?: string };
  return withoutOverrides(sentence(event)) + (approval ? ` (approval ${approval})` : "");
}

function sentence({ kind, data }: Pick<Event, "kind" | "data">): string {
  const d = data as Record<string, any>;
  switch (kind) {
    case "revision_created": {
      const changed = summary(d);
      return `revision ${d.revision}${d.message ? ` “${d.message}”` : ""}${changed && `: ${changed}`}`;
    }
    case "rollout_moved":
      return `rollout of revision ${d.to} is ${String(d.state ?? "progressing").toLowerCase()}${d.steps ? `, step ${d.step} of ${d.steps}` : ""}${d.reason ? `: ${d.reason}` : ""}`;
    case "proxy_connected": return `${d.proxy} connected to ${d.stream?.node}`;
    case "proxy_disconnected": return `${d.proxy} disconnected from ${d.stream?.node}${d.reason ? `: ${d.reason}` : ""}`;
    case "proxy_rejected": return `${d.proxy} rejected revision ${d.rejection?.revision}: ${d.rejection?.detail}`;
    case "proxy_recovered": return `${d.proxy} no longer rejects its configuration`;
    case "proxies_retired": return `no longer expected to return: ${few(d.proxies ?? [])}`;
    case "proxy_crashed": return `Envoy crashed on ${d.proxy}: ${cause(d.crash)}`;
    case "agent_removed": return `machine ${d.proxy} ${d.cause === "revoked" ? "removed because its certificate was revoked" : d.cause}${d.message ? `: ${d.message}` : ""}`;
    case "agent_drained": return `${d.proxy} ${d.drained ? "drained" : "undrained"}${d.message ? `: ${d.message}` : ""}`;
    case "upgrade_moved":
      return `${d.revert ? "revert of" : "upgrade to"} Envoy ${d.version}: ${d.state}${d.wave ? ` in wave ${d.wave}` : ""}${d.reason ? `: ${d.reason}` : ""}`;
    case "source_changed": return `source ${d.name} is ${d.state}${d.detail ? `: ${d.detail}` : ""}`;
    case "endpoints_discovered": return `source ${d.source} updated the endpoints of ${few(d.services.map((s: any) => s.service))}`;
  }
  const [, subject, verb] = /^(.*)_(\w+)$/.exec(kind) ?? ["", kind, ""];
  // Only the events of tenants and fleets tell a creation from a change.
  const written = d.created ? "created" : subject === "tenant" || subject === "fleet" ? "changed" : "saved";
  return [subject.replace(/^agent$/, "machine").replaceAll("_", " "), d.proxy ?? d.service ?? d.name, verb === "put" ? written : verb].filter(Boolean).join(" ");
}
