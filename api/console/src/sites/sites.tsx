// The Sites page: every hostname that the tenant's fleets serve, by default worst first.
import { useRef } from "preact/hooks";
import { hasRole, path, query } from "../client/api";
import { figure, MissingNodes, severity, useLive } from "../components/health";
import { Badge, Command, count, few, Pager, Trouble, usePages, useTitle } from "../components/parts";
import { link, parameters } from "../client/route";
import { searched, SearchField } from "../components/search";
import { Backends, Certificate, chosenWindow, duration, Gaps, percent, Protection, SiteHealth, siteName, WindowChoice } from "./siteparts";
import { chosenOrder, SiteHeading } from "./siteorder";
import { StatusCard } from "../overview/status";
import { Streams, useStreams } from "./streams";
import { Table } from "../components/table";
import type { Site, Sites as SiteList } from "../wire";

const pageSize = 50;

export function Sites({ tenant }: { tenant: string }) {
  useTitle("Sites");
  const search = searched(), window = chosenWindow(), order = chosenOrder();
  const backend = parameters.value.get("backend") ?? "", pages = usePages([search, backend, window, order].join("\n"));
  const { data: latest, error } = useLive<SiteList>(query(path("tenants", tenant, "sites"), { search, backend, window, order, limit: pageSize, cursor: pages.cursor }));
  // The table stays while another order loads, so that the heading keeps the focus.
  const previous = useRef({ search, tenant, data: latest });
  const isReloading = !latest && !error && previous.current.search === search && previous.current.tenant === tenant;
  if (!isReloading) previous.current = { search, tenant, data: latest };
  const { data } = previous.current;
  const sites = data?.items ?? [], operator = hasRole("operator", tenant);
  const streamPages = usePages(search + "\n" + window);
  const streams = useStreams(tenant, search, streamPages);
  const troubledStreams = streams.data?.items.filter((r) => severity(r.traffic.health)).length ?? 0;
  const failing = [...sites, ...streams.data?.items ?? []].some((s) => s.traffic.health === "failing");
  const isEmpty = data?.total === 0 && !streams.data?.total;
  const isNew = isEmpty && !search && !backend;
  return (
    <main>
      <div class="row">
        <h1>Sites</h1>
        {operator && <div class="actions"><a class="button main" href={link(tenant, "new-site")}>Add site</a></div>}
      </div>
      {!search && !backend && <StatusCard tenant={tenant} failing={failing} sites={data?.total} />}
      {!isNew && (
        <div class="row filters">
          <SearchField label="Search sites" hint="hostname, request ID, client address" />
          <WindowChoice />
          {data && data.total > 0 && <Summary list={data} />}
        </div>
      )}
      {backend && <p>Only sites with a backend that matches <b>{backend}</b> are listed. <a href={link(tenant, "sites")}>Show all sites</a></p>}
      {troubledStreams > 0 && sites.length > 0 && (
        <p><Badge state="degraded">{count(troubledStreams, "TCP, TLS or UDP route has", "TCP, TLS or UDP routes have")} problems</Badge>, listed below the sites.</p>
      )}
      <Trouble error={error} />
      <MissingNodes missing={data?.missing} />
      {data?.truncated && <p><Badge state="absent">Some sites are not listed:</Badge> the configuration of {few(data.truncated)} is too large.</p>}
      {isNew && <NoSites tenant={tenant} operator={operator} />}
      {search && data?.total === 0 && <NoMatch tenant={tenant} search={search} />}
      {!!data?.total && !sites.length && <p class="empty">No more sites.</p>}
      {sites.length > 0 && (
        <Table class="sites">
          <thead>
            <tr>
              <SiteHeading order="name">Site</SiteHeading><SiteHeading order="">Health</SiteHeading>
              <SiteHeading order="traffic">Req/s</SiteHeading><SiteHeading order="errors">Errors</SiteHeading>
              <th class="number">p50 / p99</th><th>Backends</th><th>Certificate</th><th>Protection</th>
            </tr>
          </thead>
          <tbody>{sites.map((s) => <Row key={s.fleet + "/" + s.host} tenant={tenant} site={s} partial={!!data!.missing.length} />)}</tbody>
        </Table>
      )}
      <Gaps of={sites} />
      <Pager pages={pages} next={latest?.next} />
      {!isNew && <Command text="ecpctl sites" />}
      <Streams tenant={tenant} streams={error ? { ...streams, error: undefined } : streams} pages={streamPages} />
    </main>
  );
}

function Row({ tenant, site: s, partial }: { tenant: string; site: Site; partial: boolean }) {
  const t = s.traffic, measured = t.health !== "no_data";
  return (
    <tr class={["", "degraded", "failing"][severity(t.health)]}>
      <td><a href={query(link(tenant, "sites", s.fleet, s.host), { window: chosenWindow() })}><b>{siteName(s.host)}</b></a><small class="reason">fleet {s.fleet}{s.alias_of && `, alias of ${s.alias_of}`}</small></td>
      <td>
        <SiteHealth traffic={t} partial={partial} />
        <small class="reason">{measured ? t.reason : !!t.logged_failures && count(t.logged_failures, "logged failure")}</small>
      </td>
      <td class="number">{measured ? figure(t.requests_per_second) : "–"}</td>
      <td class="number">{percent(t, t.error_percent)}</td>
      <td class="number">{t.p50_ms === undefined ? "–" : `${duration(t.p50_ms)} / ${duration(t.p99_ms)}`}</td>
      <td><Backends site={s} /></td>
      <td><Certificate site={s} /></td>
      <td><Protection site={s} /></td>
    </tr>
  );
}

/** Counts sites by health, if this page has them all. */
function Summary({ list: { items, total } }: { list: SiteList }) {
  const healths = items.length === total ? items.map((s) => s.traffic.health) : [];
  return (
    <p class="state">
      <small>{count(total, "site")}</small>
      {[...new Set(healths)].map((h) => <> <Badge state={h}>{healths.filter((x) => x === h).length} {h.replace("_", " ")}</Badge></>)}
    </p>
  );
}

function NoSites({ tenant, operator }: { tenant: string; operator: boolean }) {
  return (
    <div class="card">
      <h2>No sites yet</h2>
      <p>A site is a hostname that a fleet serves. Each one appears here with its backends, certificate and traffic, however it was configured.</p>
      {operator && (
        <>
          <p><a href={link(tenant, "new-site")}>Add your first site</a>, or run:</p>
          <Command text="ecpctl expose shop.example.com 127.0.0.1:3000 --accept-terms" />
        </>
      )}
    </div>
  );
}

/** A search that finds no hostname may be what a customer has quoted. */
function NoMatch({ tenant, search }: { tenant: string; search: string }) {
  const address = /^(\d+(\.\d+){3}|[\da-f]*:[\da-f]*:[\da-f:.]*)(\/\d+)?$/i.test(search);
  if (address && !hasRole("operator", tenant)) return <p>No matching sites. Searching requests by client address needs the operator role.</p>;
  return (
    <p>
      No matching sites.{" "}
      <a href={query(link(tenant, "requests"), address ? { client: search } : { request_id: search })}>{address ? "Find requests from this address" : "Find the request with this ID"}</a>
    </p>
  );
}
