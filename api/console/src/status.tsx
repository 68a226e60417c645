// The card that lists everything that is wrong with the cluster and the tenant.
import { path, query } from "./api";
import { useData } from "./live";
import { Badge, Command, count } from "./parts";
import type { Status, StatusProblem } from "./wire";

/** Further problems are collapsed, so that the sites stay in view. */
const shown = 4;
const looks = { critical: "failing", warning: "degraded", note: "" };

export function StatusCard({ tenant }: { tenant: string }) {
  const { data, error } = useData<Status>(query(path("status"), { tenant }), { every: 10_000, once: true });
  if (error?.status === 404) return null; // an older node, or a tenant that the page reports as missing
  if (error) return <section class="card checkup warning" aria-label="Problems"><p>Cannot check for problems: {error.message}</p></section>;
  if (!data) return null;
  const { problems, notes, checked, omitted = 0 } = data;
  const look = problems[0]?.severity === "critical" ? "attention" : problems[0]?.severity ?? "";
  return (
    <section class={`card checkup ${look}`} aria-label="Problems">
      <div class="row">
        <h2>{problems.length ? count(problems.length + omitted, "problem") : <Badge state="ok">No problems</Badge>}</h2>
        <small>Checked {count(checked.nodes, "node")}, {count(checked.proxies, "proxy", "proxies")} and {count(checked.sites, "site")}</small>
      </div>
      {problems.length > 0 && <Entries of={problems.slice(0, shown)} />}
      {problems.length > shown && <details><summary>{count(problems.length - shown, "more problem")}</summary><Entries of={problems.slice(shown)} /></details>}
      {notes.length > 0 && <details><summary>{count(notes.length, "note")}</summary><Entries of={notes} /></details>}
    </section>
  );
}

function Entries({ of }: { of: StatusProblem[] }) {
  return (
    <ul>
      {of.map((p) => (
        <li>
          <p><Badge state={looks[p.severity]}>{p.severity}</Badge> <b>{p.subject}</b>: {p.cause} <small>{p.code}</small></p>
          <Command text={p.next} />
        </li>
      ))}
    </ul>
  );
}
