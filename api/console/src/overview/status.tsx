// The card that lists everything that is wrong with the cluster and the tenant.
import { path, query, silent } from "../client/api";
import { useData } from "../client/live";
import { Badge, count, few } from "../components/parts";
import { Announcement, ProblemList } from "./problems";
import { isApproval } from "./titles";
import type { Status, StatusProblem } from "../wire";

/** Further problems are collapsed, so that the sites stay in view. */
const shown = 4;

interface Props {
  tenant: string;
  /** The page shows a failing site, which takes less evidence than a problem. */
  failing: boolean;
  /** The number of the tenant's sites, if it is known. */
  sites?: number;
  /** The fleets whose approvals the page shows, so that they need no note. */
  approvals?: string[];
}

export function StatusCard(props: Props) {
  const { tenant } = props;
  const { data, error } = useData<Status>(query(path("status"), { tenant }), { every: 10_000, once: true });
  if (error?.status === 404) return null; // the page itself reports a missing tenant
  return (
    <>
      <Announcement problems={data?.problems} />
      {error && <section class="card checkup warning" aria-label="Problems"><p>Cannot check for problems: {error.message}</p></section>}
      {data && !error && <Checkup {...props} status={data} />}
    </>
  );
}

function Checkup({ tenant, status, failing, sites, approvals = [] }: Props & { status: Status }) {
  const { problems, checked, omitted = 0 } = status;
  const notes = mergeUnchecked(status.notes).filter((n) => !(isApproval(n) && approvals.includes(n.subject)));
  return (
    <section class={`card checkup ${cardLook(problems[0], failing)}`} aria-label="Problems">
      <div class="row">
        <h2>{problems.length ? count(problems.length + omitted, "problem") : <NoProblems failing={failing} checked={checked.sites} sites={sites} />}</h2>
        <small>Checked {count(checked.nodes, "node")}, {count(checked.proxies, "proxy", "proxies")} and {share(checked.sites, sites)}</small>
      </div>
      <ProblemList tenant={tenant} problems={problems} limit={shown} />
      {notes.length > 0 && <details open={failing && notes.length <= shown}><summary>{count(notes.length, "note")}</summary><ProblemList tenant={tenant} problems={notes} /></details>}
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

/** Returns "3 sites", or "1 of 3 sites". */
function share(checked: number, sites = checked): string {
  return checked < sites ? `${checked.toLocaleString("en")} of ${count(sites, "site")}` : count(checked, "site");
}

/** A site is not checked after a restart, or without metrics. */
function NoProblems({ failing, checked, sites }: { failing: boolean; checked: number; sites?: number }) {
  if (silent.value) return <Badge state="unknown">Status unknown</Badge>;
  if (failing) return <Badge state="suspect">A site is failing, but no outage is confirmed</Badge>;
  if (!checked && sites !== 0) return <Badge state="unknown">No site has been checked</Badge>;
  if (sites && checked < sites) return <Badge state="unknown">No problems in {share(checked, sites)}</Badge>;
  return <Badge state="ok">No problems</Badge>;
}
