// The requests and errors of all fleets that the user may see.
import { get, path } from "../client/api";
import { useData } from "../client/live";
import { MissingNodes, rates } from "../components/health";
import { Chart, Numbers } from "../fleets/traffic";
import type { TrafficTimeline } from "../wire";

const pollMs = 15_000;

/** The time for which the nodes keep live traffic. */
const spanSeconds = 300;

/**
 * A failure resolves to undefined: the previous figures could claim that all is well, and useData would
 * repeat the request every second.
 */
function readTimeline(url: string, signal: AbortSignal): Promise<TrafficTimeline | undefined> {
  return get<TrafficTimeline>(url, signal).catch(() => undefined);
}

/** Shows nothing without metrics. */
export function TrafficChart({ tenant }: { tenant: string }) {
  const url = path("tenants", tenant, "traffic", "timeline");
  const { data } = useData(url, { once: true, every: pollMs, read: readTimeline });
  const newest = data?.intervals.at(-1);
  if (!data || !newest) return null;
  const { intervals } = data;
  const lines = [
    { name: "requests/s", values: intervals.map((x) => x.requests_per_second) },
    { name: "errors/s", values: intervals.map((x) => x.errors_per_second), bad: true },
  ];
  const errorPercent = (100 * newest.errors_per_second) / newest.requests_per_second;
  return (
    <section aria-label="Traffic">
      <div class="row">
        <h2>Traffic</h2>
        <small>{rates({ requests_per_second: newest.requests_per_second, error_percent: errorPercent })}</small>
      </div>
      <Chart
        title="Requests and errors per second, last 5 minutes"
        span={spanSeconds}
        times={intervals.map((x) => x.to)}
        lines={lines}
      />
      <MissingNodes missing={data.missing} />
      {data.partial && !data.missing && (
        <p class="hint">Some traffic is not included, because a node has reached its memory limit.</p>
      )}
      <Numbers times={intervals.map((x) => x.from)} lines={lines} />
    </section>
  );
}
