// The start page: the fleets of a tenant, those that need somebody first.
import { get, path, Problem, query } from "./api";
import { useData } from "./live";
import { Ago, Badge, Command, count, Pager, Trouble, usePages, useTitle } from "./parts";
import { Rejections } from "./proxies";
import { link } from "./route";
import { searched, SearchField } from "./search";
import type { Fleet, List } from "./wire";

const pageSize = 50;

/** Reports whether a change is on its way to proxies. That it has proved itself is not always an event. */
export function changes(f: Fleet): boolean { return f.state === "Progressing" && f.connected > 0; }

// Nodes of earlier versions may answer while a cluster is updated. They list fleets only by name.
async function read(url: string, signal: AbortSignal): Promise<List<Fleet>> {
  try {
    return await get(url, signal);
  } catch (e) {
    if (!(e instanceof Problem) || e.code !== "invalid_parameter") throw e;
    const { items } = await get<List<Fleet>>(url.replace(/\?.*/, "?limit=1000"), signal);
    return { items };
  }
}

export function Fleets({ tenant }: { tenant: string }) {
  useTitle("Fleets");
  const search = searched(), pages = usePages(search);
  const url = query(path("tenants", tenant, "fleets"), { search, order: "attention", limit: pageSize, cursor: pages.cursor });
  const { data, error } = useData<List<Fleet>>(url, { busy: ({ items }) => items.some(changes), read });
  return (
    <main>
      <h1>Fleets</h1>
      <Rejections tenant={tenant} />
      <div class="row filters"><SearchField label="Search fleets" hint="name, label=value, state, author" /></div>
      <Trouble error={error} />
      {data?.items.length === 0 && <p>{search ? "No matching fleets." : <>No fleets yet. Create one with <code>ecpctl expose</code> or <code>ecpctl apply</code>.</>}</p>}
      {data && data.items.length > 0 && (
        <table>
          <thead><tr><th>Fleet</th><th>State</th><th>Proxies</th><th class="wide">Revision</th><th class="wide">Last change</th></tr></thead>
          <tbody>{data.items.map((f) => <Row key={f.name} tenant={tenant} fleet={f} />)}</tbody>
        </table>
      )}
      <Pager pages={pages} next={data?.next} />
      <Command text="ecpctl get fleets" />
    </main>
  );
}

function Row({ tenant, fleet: f }: { tenant: string; fleet: Fleet }) {
  return (
    <tr>
      <td><a href={link(tenant, "fleets", f.name)}>{f.name}</a></td>
      <td><FleetState fleet={f} />{f.reason && <small class="reason">{f.reason}</small>}{f.needs_retranslation && <small class="reason">needs retranslation</small>}</td>
      <td>
        <span class="whole">{count(f.connected, "connected", "connected")}</span>
        {f.rejected > 0 && <>, <Badge state="rejected">{f.rejected} rejected</Badge></>}
        {f.proxies > f.connected && <>, <Badge state="disconnected">{f.proxies - f.connected} disconnected</Badge></>}
      </td>
      <td class="wide">{f.revision || "none"}{f.stable !== f.revision && <small> (stable: {f.stable || "none"})</small>}</td>
      <td class="wide">{f.changed && <><Ago at={f.changed.at} /> by {f.changed.by}{f.changed.message && `: ${f.changed.message}`}</>}</td>
    </tr>
  );
}

/** The state of the last change. It does not call for attention while there is no proxy that could take it. */
export function FleetState({ fleet: { state, proxies } }: { fleet: Fleet }) {
  return state ? <Badge state={state === "Progressing" && !proxies ? "" : state}>{state}</Badge> : <>–</>;
}
