// Shows why the node refuses a write, and the ways out.
import { useEffect, useRef, useState } from "preact/hooks";
import { get, Problem, path } from "../client/api";
import { useData } from "../client/live";
import { Panel, Trouble } from "../components/parts";
import type { FieldError, Fleet, Rollout } from "../wire";
import { OriginList, revisionOrigins } from "./origins";
import { refusals } from "./reasons";
import { RolloutPanel } from "./rollout";
import type { Previewed, Write } from "./write";

interface Props {
  of: Previewed<unknown>;
  /** The fleet that gets a revision, if any does. */
  place?: { tenant: string; fleet: string };
  /** Set if the form shows the refusal's errors at its fields. */
  marked?: boolean;
  /** Makes an error's line and path relative to the form's text. */
  locate?: (error: FieldError) => FieldError;
  isRollback?: boolean;
  /** Set if force does not help this write, although it helps others with the same refusal. */
  unforceable?: boolean;
}

/** The refusal of a preview. It stays while it is overridden, so that the user sees what that accepts. */
export function Refusal({ of, place, marked, locate = (error) => error, isRollback, unforceable }: Props) {
  const known = of.refusal instanceof Problem && of.refusal.code in refusals ? of.refusal : undefined;
  const problem = known ?? of.forced;
  const reason = problem && refusals[problem.code];
  const other = !known && !marked && <Trouble error={of.refusal} />;
  if (!problem || !reason) return other;

  const mustWait = problem.code === "rollout_unfinished"; // its message has only the commands for ecpctl
  const errors: Partial<FieldError>[] = problem.errors.length
    ? problem.errors.map(locate)
    : [{ detail: problem.message }];
  const override = reason.override ?? (of.forced && refusals[of.forced.code]?.override);
  return (
    <>
      <section class="callout warning refusal" aria-label="Refusal">
        <p role="alert">
          <b>{reason.harm}</b> {(isRollback && reason.rollbackAdvice) || reason.advice}
        </p>
        {!mustWait && !marked && (
          <ul>
            {errors.map(({ line, path, detail }) => (
              <li key={`${line} ${path} ${detail}`}>
                {!!line && `Line ${line}: `}
                {path && <code>{path}</code>} {detail}
              </li>
            ))}
          </ul>
        )}
        {mustWait && place && <Unfinished {...place} refresh={of.refresh} />}
        {override && !unforceable && (
          <label>
            <input type="checkbox" name="force" checked={!!of.forced} onChange={of.toggleForce} /> {override}
          </label>
        )}
        {of.forced && <p>{known ? "This refusal cannot be overridden." : "This also overrides every other check."}</p>}
      </section>
      {other}
    </>
  );
}

/** Reads a fleet, its rollout, and the revisions that this rollout has yet to deliver. */
async function readUnfinished(url: string) {
  const [fleet, rollout] = await Promise.all([get<Fleet>(url), get<Rollout>(`${url}/rollout`)]);
  // Revisions after a kept pause only wait for it.
  const last = (rollout.state === "Paused" && rollout.kept_since) || rollout.to;
  return { fleet, rollout, origins: await revisionOrigins(url, rollout.from + 1, last) };
}

/** Asks again whenever the rollout moves. It opens the rollout in a dialog, so that the form keeps its input. */
function Unfinished({ tenant, fleet: name, refresh }: { tenant: string; fleet: string; refresh: () => void }) {
  const { data, error } = useData(path("tenants", tenant, "fleets", name), { fleet: name, read: readUnfinished });
  const [isReviewing, setReviewing] = useState(false);
  const progress = data && [data.rollout.to, data.rollout.state, data.rollout.step].join();
  const refusedAt = useRef(progress);
  refusedAt.current ??= progress;
  const isOutdated = progress !== refusedAt.current || !!data?.rollout.ended;
  useEffect(() => {
    if (isOutdated && !isReviewing) refresh();
  }, [isOutdated]);

  if (!data) return <Trouble error={error} />;
  return (
    <>
      <OriginList origins={data.origins} />
      <div class="actions">
        <button type="button" aria-haspopup="dialog" onClick={() => setReviewing(true)}>
          Review the rollout…
        </button>
        <button type="button" onClick={refresh}>
          Check again
        </button>
      </div>
      {isReviewing && (
        <Panel title={`Rollout of fleet ${name}`} close={refresh}>
          <RolloutPanel tenant={tenant} fleet={data.fleet} />
        </Panel>
      )}
    </>
  );
}

/** The findings that have refused a write, with the button that overrides them. */
export function Question({ of: { findings, ready, applyAnyway } }: { of: Write<unknown> }) {
  if (!findings) return null;
  return (
    <div class="trouble" role="alert">
      <p>Nothing was saved, because this change may harm a site:</p>
      <ul>
        {findings.map(({ detail }) => (
          <li key={detail}>{detail}</li>
        ))}
      </ul>
      <div class="actions">
        <button type="button" class="danger" disabled={!ready} onClick={applyAnyway}>
          Apply anyway
        </button>
      </div>
    </div>
  );
}
