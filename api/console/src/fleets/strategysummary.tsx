// A fleet's rollout strategy in plain words.
import { link } from "../client/route";
import type { Fleet, Strategy } from "../wire";
import { describeDuration, describeSteps, describeTarget, describeWait, earlySteps, expand } from "./strategy";

export function strategyOf({ settings }: Pick<Fleet, "settings">): Strategy {
  return settings.strategy ?? "prove";
}

/** One sentence, with a link to the details. */
export function StrategyLine({ fleet }: { fleet: Fleet }) {
  const strategy = strategyOf(fleet);
  const steps = expand(strategy)?.steps;
  return (
    <p class="hint detail">
      <a href={link(fleet.tenant, "fleets", fleet.name, "strategy")}>Rollout strategy</a>:{" "}
      {steps ? describeSteps(steps) : String(strategy)}
    </p>
  );
}

/** All steps and options. */
export function StrategySummary({ strategy }: { strategy: Strategy }) {
  const own = expand(strategy);
  if (!own) return <p>The preset {String(strategy)}.</p>;
  const early = earlySteps(own.steps);
  const finalBake = describeDuration(own.bake);
  return (
    <>
      <ol class="strategy-summary">
        {early.map((step, i) => (
          <li key={i}>
            <b>{describeTarget(step)}</b>
            {describeWait(step) && (
              <small>
                {step.per === "zone" ? "After each, wait" : "Then wait"} for {describeWait(step)}.
              </small>
            )}
          </li>
        ))}
        <li>
          <b>{early.length ? "all remaining proxies" : "all proxies at once"}</b>
          {finalBake && <small>The change is stable after {finalBake} without problems.</small>}
        </li>
      </ol>
      <p>
        {own.on_failure === "hold" ? "A rollout that fails is paused." : "A rollout that fails is rolled back."} Each
        proxy has {describeDuration(own.timeout) || "no time"} to accept the change.
        {early.length > 0 && ` Once an earlier step has accepted it, ${own.tolerate} of the proxies may reject it.`}
      </p>
    </>
  );
}
