// The sites and rules that a previewed change affects.
import { figure } from "../components/health";
import { count } from "../components/parts";
import { Table } from "../components/table";
import type { Changed } from "../wire";

export function Impact({ of: { impact = [], impact_total = 0, impact_truncated } }: { of: Changed }) {
  return (
    <>
      {impact.length > 0 && (
        <Table aria-label="Affected sites">
          <thead><tr><th>Site and rule</th><th>Traffic</th><th>Effect</th></tr></thead>
          <tbody>
            {impact.map(({ site, rule, detail, requests_per_second: rate }) => (
              <tr key={`${site} ${rule}`}>
                <td>{site} <code>{rule}</code></td>
                <td>{rate === 0 ? "idle" : rate ? `${figure(rate)} req/s` : "–"}</td>
                <td>{detail}</td>
              </tr>
            ))}
          </tbody>
        </Table>
      )}
      {impact_total > impact.length && <p class="hint">The change affects {count(impact_total - impact.length, "more rule")}.</p>}
      {impact_truncated && <p class="hint">The change is too large to find all affected sites.</p>}
    </>
  );
}
