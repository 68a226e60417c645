// The archive's reports for a fleet and a period.
import type { ComponentChildren } from "preact";
import { ownFleets, path } from "../client/api";
import { ChoiceFilter } from "../components/form";
import { useData } from "../client/live";
import { Command, Trouble, useTitle } from "../components/parts";
import { daysOf, longDay, periodChoices, periodOf, shortTime } from "./period";
import { Convergence, NewestChanges, NewestRejections } from "./reportchanges";
import { useReport, type Scope } from "./reportparts";
import { Availability, Builds } from "./reportproxies";
import { link, parameters } from "../client/route";
import type { FleetList, ReportedAvailability, ReportedProxies } from "../wire";

export function Reports({ tenant }: { tenant: string }) {
  useTitle("Reports");
  // A user who may see only some fleets must name one.
  const own = ownFleets(tenant);
  const fleet = parameters.value.get("fleet") || own[0] || "";
  const period = periodOf(parameters.value.get("period") ?? "", Date.now());
  const { data: list } = useData<FleetList>(path("tenants", tenant, "fleets") + "?limit=1000", { kinds: /^fleet_/ });
  const names = list?.items.map((f) => f.name).filter((name) => name !== own[0]) ?? [];
  const filters = (
    <div class="fields scope">
      <ChoiceFilter name="fleet" label="Fleet" choices={[["", own[0] ?? "All fleets"], ...names.map((name): [string, string] => [name, name])]} />
      <ChoiceFilter name="period" label="Period" choices={periodChoices(Date.now())} />
    </div>
  );
  if (!period) return <main><h1>Reports</h1>{filters}<Trouble error="The address has an unknown period. Select one from the list." /></main>;
  return <ReportsOf scope={{ tenant, fleet, period }} filters={filters} />;
}

function ReportsOf({ scope, filters }: { scope: Scope; filters: ComponentChildren }) {
  const availability = useReport<ReportedAvailability>("availability", scope);
  if (availability.error?.code === "archive_disabled") return <NoArchive tenant={scope.tenant} />;
  const { since, until } = scope.period;
  const lastDay = daysOf(scope.period).at(-1)!;
  const asOf = availability.data?.as_of;
  const endsEarly = asOf !== undefined && Date.parse(asOf) < Date.parse(until);
  return (
    <main class="reports">
      <h1>Reports</h1>
      {filters}
      <p class="hint">
        {longDay(since)} to {longDay(lastDay)}{endsEarly && `, as of ${shortTime(asOf)}`}. Days and times are in UTC.
      </p>
      {availability.error && !availability.data ? <Trouble error={availability.error} /> : (
        <>
          <Availability report={availability} />
          {availability.data && <OtherReports scope={scope} />}
        </>
      )}
    </main>
  );
}

/** These are read once the archive has responded, so that its failure is shown, and retried, only once. */
function OtherReports({ scope }: { scope: Scope }) {
  const builds = useReport<ReportedProxies>("proxies", scope);
  return (
    <div class="split">
      <Builds report={builds} />
      <Convergence scope={scope} />
      <NewestChanges scope={scope} />
      <NewestRejections scope={scope} />
    </div>
  );
}

function NoArchive({ tenant }: { tenant: string }) {
  return (
    <main class="reports">
      <h1>Reports</h1>
      <section class="card note" aria-label="Reports need Postgres">
        <h2>Reports need Postgres</h2>
        <p>Availability, builds and the time to converge are computed from the archive, and this node has no database for it.</p>
        <ol>
          <li>Create an empty database on any Postgres server. The nodes create the tables.</li>
          <li>
            Restart each node with <code>--database-url postgres://USER:PASSWORD@HOST/DATABASE</code>, or set <code>DATABASE_URL</code>.
            The Helm chart runs Postgres for you with <code>postgresql.enabled=true</code>.
          </li>
          <li>Check that the nodes are archiving:<Command text="ecpctl archive status" /></li>
        </ol>
        <p>Until then, <a href={link(tenant, "events")}>Events</a> shows the recent changes.</p>
      </section>
    </main>
  );
}
