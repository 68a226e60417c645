// A list of problems or notes, and the announcement of new critical problems.
import { useRef, useState } from "preact/hooks";
import { link } from "../client/route";
import { Badge, Command, count } from "../components/parts";
import type { StatusProblem } from "../wire";
import { titleOf } from "./titles";

const looks = { critical: "failing", warning: "degraded", note: "" };

/** Gives each problem a key that survives changes of its cause, its severity and its place in the list. */
function keyed(problems: StatusProblem[]): [key: string, problem: StatusProblem][] {
  const counts = new Map<string, number>();
  return problems.map((problem) => {
    const identity = JSON.stringify([problem.code, problem.tenant, problem.fleet, problem.subject]);
    const earlier = counts.get(identity) ?? 0;
    counts.set(identity, earlier + 1);
    return [identity + earlier, problem];
  });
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

interface ListProps {
  tenant: string;
  problems: StatusProblem[];
  /** Problems beyond this number are collapsed, unless they have the focus. */
  limit?: number;
}

export function ProblemList({ tenant, problems, limit = problems.length }: ListProps) {
  const [expanded, setExpanded] = useState(false);
  const focused = document.activeElement?.closest("li")?.dataset.problem;
  const shown = keyed(problems).filter(([key], i) => expanded || i < limit || key === focused);
  const collapsed = problems.length - shown.length;
  return (
    <div class="problem-list">
      {shown.length > 0 && (
        <ul>
          {shown.map(([key, problem]) => (
            <li key={key} data-problem={key}>
              <Entry tenant={tenant} problem={problem} />
            </li>
          ))}
        </ul>
      )}
      {problems.length > limit && (expanded || collapsed > 0) && (
        <button type="button" aria-expanded={expanded} onClick={() => setExpanded(!expanded)}>
          {expanded ? "Show fewer" : `Show ${count(collapsed, "more problem")}`}
        </button>
      )}
    </div>
  );
}

function Entry({ tenant, problem }: { tenant: string; problem: StatusProblem }) {
  return (
    <>
      <Badge state={looks[problem.severity]}>{problem.severity}</Badge>
      <div>
        <h3>
          {titleOf(problem)}: <a href={pageOf(tenant, problem)}>{problem.subject}</a>
        </h3>
        <p class="cause">{problem.cause}</p>
        <div class="reference">
          <small>{problem.code}</small>
          <Command text={problem.next} />
        </div>
      </div>
    </>
  );
}

/** Tells screen readers about critical problems that began after the first list. It must stay mounted. */
export function Announcement({ problems }: { problems?: StatusProblem[] }) {
  const initial = useRef<string[] | undefined>(undefined);
  const critical = keyed(problems?.filter((p) => p.severity === "critical") ?? []);
  if (problems) {
    // A problem that has ended is new when it returns.
    const keys = critical.map(([key]) => key);
    initial.current = initial.current?.filter((key) => keys.includes(key)) ?? keys;
  }
  const begun = critical.filter(([key]) => !initial.current?.includes(key));
  return (
    <div class="unseen" role="alert" aria-live="assertive" aria-atomic="false">
      {begun.map(([key, problem]) => (
        <p key={key}>
          New critical problem. {titleOf(problem)}: {problem.subject}
        </p>
      ))}
    </div>
  );
}
