// Finds objects by asking the lists of the API for their first few matches.
import { get, type List, path, query } from "../client/api";
import { link } from "../client/route";
import { count } from "../components/parts";
import { backendName } from "../fleets/names";
import { endpointsOf } from "../services/assignment";
import { siteName } from "../sites/siteparts";
import { routeLink, routeTitle } from "../sites/streams";
import type { Endpoints, Fleet, Proxy as ProxyRecord, Site, StreamRoute } from "../wire";

export interface Result {
  name: string;
  detail?: string;
  href: string;
}

/** The results of one kind. */
export interface Section {
  label: string;
  /** The page whose icon the results have. */
  page?: string;
  results: Result[];
  /** There are more matches, and the last result is the link to them. */
  truncated?: boolean;
  /** The list could not be read, so there may be matches although `results` is empty. */
  failed?: boolean;
}

interface Kind<Item> {
  label: string;
  /** The last part of the list's path. */
  list: string;
  /** The list's parameter for the text, if it is not `search`. */
  parameter?: string;
  page: string;
  describe: (item: Item) => Result;
}

const rowsOfEachKind = 5;

/** Never fails: a list that cannot be read gives a section that says so. */
export function lookUp(tenant: string, text: string, signal: AbortSignal): Promise<Section[]> {
  async function ask<Item>({ label, list, parameter = "search", page, describe }: Kind<Item>): Promise<Section> {
    const url = query(path("tenants", tenant, list), { [parameter]: text, limit: rowsOfEachKind });
    try {
      const { items, next } = await get<List<Item>>(url, signal);
      const results = items.map(describe);
      if (next) results.push({ name: "Show all matches", href: query(link(tenant, page), { [parameter]: text }) });
      return { label, page, results, truncated: !!next };
    } catch {
      return { label, results: [], failed: true };
    }
  }
  const siteLink = (site: Site) => link(tenant, "sites", site.fleet, site.host);
  return Promise.all([
    ask<Site>({
      label: "Sites",
      list: "sites",
      page: "sites",
      describe: (site) => ({ name: siteName(site.host), detail: `fleet ${site.fleet}`, href: siteLink(site) }),
    }),
    ask<StreamRoute>({
      label: "TCP, TLS and UDP routes",
      list: "stream-routes",
      page: "sites",
      describe: (route) => ({
        name: routeTitle(route),
        detail: `${route.address}, fleet ${route.fleet}`,
        href: routeLink(tenant, route),
      }),
    }),
    ask<Fleet>({
      label: "Fleets",
      list: "fleets",
      page: "fleets",
      describe: ({ name, revision }) => ({
        name,
        detail: revision ? `revision ${revision}` : "no configuration yet",
        href: link(tenant, "fleets", name),
      }),
    }),
    ask<Endpoints>({
      label: "Services",
      list: "endpoints",
      page: "services",
      describe: ({ service, resource }) => ({
        name: service,
        detail: count(endpointsOf(resource).length, "endpoint"),
        href: link(tenant, "services", service),
      }),
    }),
    ask<Site>({
      label: "Backends",
      list: "sites",
      parameter: "backend",
      page: "sites",
      describe: (site) => ({
        name: matchingBackend(site, text),
        detail: `backend of ${siteName(site.host)}, fleet ${site.fleet}`,
        href: siteLink(site),
      }),
    }),
    ask<ProxyRecord>({
      label: "Proxies",
      list: "proxies",
      page: "proxies",
      describe: ({ id, status, fleet }) => ({
        name: id,
        detail: `${status}, fleet ${fleet}`,
        href: link(tenant, "proxies", id),
      }),
    }),
  ]);
}

/** Returns the address or name that contains the text. A list omits some backends of a site that has many. */
function matchingBackend(site: Site, text: string): string {
  const contains = (name?: string) => name?.toLowerCase().includes(text.toLowerCase());
  const address = site.backends.flatMap((backend) => backend.endpoints).find(contains);
  if (address) return address;
  const backend = site.backends.find(({ cluster, service }) => contains(cluster) || contains(service));
  if (!backend) return text;
  // A site's own backend is named after the site, so its address says more.
  const name = backend.service ?? backendName(backend.cluster);
  return name === site.host ? (backend.endpoints[0] ?? name) : name;
}
