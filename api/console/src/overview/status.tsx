// The card that lists everything that is wrong with the cluster and the tenant.
import { path, query, silent } from "../client/api";
import { useData } from "../client/live";
import { Badge, Command, count, few } from "../components/parts";
import { link } from "../client/route";
import type { Status, StatusProblem } from "../wire";

/** Further problems are collapsed, so that the sites stay in view. */
const shown = 4;
const looks = { critical: "failing", warning: "degraded", note: "" };

/** `failing` says that the page shows a failing site, which takes less evidence than a problem. */
export function StatusCard({ tenant, failing }: { tenant: string; failing: boolean }) {
  const { data, error } = useData<Status>(query(path("status"), { tenant }), { every: 10_000, once: true });
  if (error?.status === 404) return null; // an older node, or a tenant that the page reports as missing
  if (error) return <section class="card checkup warning" aria-label="Problems"><p>Cannot check for problems: {error.message}</p></section>;
  if (!data) return null;
  const { problems, checked, omitted = 0 } = data;
  const notes = mergeUnchecked(data.notes);
  return (
    <section class={`card checkup ${cardLook(problems[0], failing)}`} aria-label="Problems">
      <div class="row">
        <h2>{problems.length ? count(problems.length + omitted, "problem") : <NoProblems failing={failing} />}</h2>
        <small>Checked {count(checked.nodes, "node")}, {count(checked.proxies, "proxy", "proxies")} and {count(checked.sites, "site")}</small>
      </div>
      {problems.length > 0 && <Entries tenant={tenant} of={problems.slice(0, shown)} />}
      {problems.length > shown && <details><summary>{count(problems.length - shown, "more problem")}</summary><Entries tenant={tenant} of={problems.slice(shown)} /></details>}
      {notes.length > 0 && <details open={failing && notes.length <= shown}><summary>{count(notes.length, "note")}</summary><Entries tenant={tenant} of={notes} /></details>}
    </section>
  );
}

/** Merges the notes about fleets that cannot be checked for the same reason, such as missing metrics. */
function mergeUnchecked(notes: StatusProblem[]): StatusProblem[] {
  const isUnchecked = (n: StatusProblem) => n.code === "NotChecked" && n.subject === n.fleet;
  return notes.flatMap((note) => {
    const same = isUnchecked(note) ? notes.filter((n) => isUnchecked(n) && n.cause === note.cause) : [note];
    if (same.length === 1) return [note];
    if (same[0] !== note) return [];
    return [{ ...note, fleet: undefined, subject: few(same.map((n) => n.subject)), next: note.next.replace(/ --fleet \S+/, "") }];
  });
}

function cardLook(worst: StatusProblem | undefined, failing: boolean): string {
  if (worst?.severity === "critical") return "attention";
  return worst || failing || silent.value ? "warning" : "";
}

function NoProblems({ failing }: { failing: boolean }) {
  if (silent.value) return <Badge state="unknown">Status unknown</Badge>;
  if (failing) return <Badge state="suspect">A site is failing, but no outage is confirmed</Badge>;
  return <Badge state="ok">No problems</Badge>;
}

/** Returns the address of the page that shows a problem's subject. */
function pageOf(tenant: string, p: StatusProblem): string {
  if (!p.tenant) return link(tenant, "cluster");
  if (p.code.startsWith("Source")) return link(tenant, "sources", p.subject);
  if (p.code.startsWith("Certificate")) return link(tenant, "certificates");
  if (!p.fleet) return link(tenant, "fleets");
  if (/^(Agents|Envoy|UpgradeStopped)/.test(p.code)) return link(tenant, "fleets", p.fleet, "machines");
  // Some codes apply to sites, stream routes and whole fleets alike.
  const namesSite = / sites (?!--)/.test(p.next.replace(/ --(tenant|fleet) \S+/g, ""));
  if (namesSite) return link(tenant, "sites", p.fleet, p.subject);
  return p.subject === p.fleet ? link(tenant, "fleets", p.fleet) : link(tenant, "fleets", p.fleet, "routes");
}

function Entries({ tenant, of }: { tenant: string; of: StatusProblem[] }) {
  return (
    <ul>
      {of.map((p) => (
        <li>
          <p><Badge state={looks[p.severity]}>{p.severity}</Badge> <a href={pageOf(tenant, p)}><b>{p.subject}</b></a>: {p.cause} <small>{p.code}</small></p>
          <Command text={p.next} />
        </li>
      ))}
    </ul>
  );
}
