// Shows why the node refuses a write, and the ways out.
import { useState } from "preact/hooks";
import { Problem, path } from "../client/api";
import { useData } from "../client/live";
import { Panel, Trouble } from "../components/parts";
import type { Fleet } from "../wire";
import { OriginList } from "./origins";
import { refusals } from "./reasons";
import { RolloutPanel } from "./rollout";
import type { Previewed, Write } from "./write";

interface Props {
  of: Previewed<unknown>;
  /** The fleet that gets a revision, if any does. */
  place?: { tenant: string; fleet: string };
  /** Set if the form shows the refusal's errors at its fields. */
  marked?: boolean;
  isRollback?: boolean;
}

/** The refusal of a preview. It stays while it is overridden, so that the user sees what that accepts. */
export function Refusal({ of, place, marked, isRollback }: Props) {
  const known = of.refusal instanceof Problem && of.refusal.code in refusals ? of.refusal : undefined;
  const problem = known ?? of.forced;
  const reason = problem && refusals[problem.code];
  const other = !known && !marked && <Trouble error={of.refusal} />;
  if (!problem || !reason) return other;

  const mustWait = problem.code === "rollout_unfinished"; // its message has only the commands for ecpctl
  const details = problem.errors.length ? problem.errors.map((error) => error.detail) : [problem.message];
  const override = reason.override ?? (of.forced && refusals[of.forced.code]?.override);
  return (
    <>
      <section class="callout warning refusal" aria-label="Refusal">
        <p role="alert">
          <b>{reason.harm}</b> {(isRollback && reason.rollbackAdvice) || reason.advice}
        </p>
        {!mustWait && !marked && (
          <ul>
            {details.map((detail) => (
              <li key={detail}>{detail}</li>
            ))}
          </ul>
        )}
        {mustWait && place && <Unfinished {...place} refresh={of.refresh} />}
        {override && (
          <label>
            <input type="checkbox" name="force" checked={!!of.forced} onChange={of.toggleForce} /> {override}
          </label>
        )}
        {known && of.forced && <p>This refusal cannot be overridden.</p>}
      </section>
      {other}
    </>
  );
}

/** Opens the rollout in a dialog, so that the form keeps its input. */
function Unfinished({ tenant, fleet: name, refresh }: { tenant: string; fleet: string; refresh: () => void }) {
  const { data: fleet, error } = useData<Fleet>(path("tenants", tenant, "fleets", name), { fleet: name });
  const [isReviewing, setReviewing] = useState(false);
  if (!fleet) return <Trouble error={error} />;
  return (
    <>
      {fleet.changed && <OriginList origins={{ items: [{ title: `Revision ${fleet.revision}`, ...fleet.changed }] }} />}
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
          <RolloutPanel tenant={tenant} fleet={fleet} />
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
