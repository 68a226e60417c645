// The tab that shows and edits a fleet's rollout strategy.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { get, mayChange, path, query, send } from "../client/api";
import { useUnsaved } from "../client/unsaved";
import { isSame } from "../components/compare";
import { Field, useSubmit } from "../components/form";
import { Command, Trouble, word } from "../components/parts";
import type { Fleet, FleetWritten, Strategy } from "../wire";
import { presets } from "./strategy";
import { type Draft, errorsByField, type FieldErrors, finalStepErrors, toDraft, toStrategy } from "./strategydraft";
import { StepsEditor } from "./strategysteps";
import { StrategySummary, strategyOf } from "./strategysummary";

export function StrategyTab({ fleet }: { fleet: Fleet }) {
  if (mayChange(fleet.tenant, fleet.name)) return <StrategyForm fleet={fleet} />;
  return (
    <section class="card">
      <h2>How a change rolls out</h2>
      <StrategySummary strategy={strategyOf(fleet)} />
      <p class="hint">Changing the strategy requires the operator role for this fleet.</p>
    </section>
  );
}

/** Unsaved edits, and the fleet's strategy when they began. */
interface Edit {
  base: Strategy;
  draft: Draft;
}

function StrategyForm({ fleet }: { fleet: Fleet }) {
  const url = path("tenants", fleet.tenant, "fleets", fleet.name);
  const form = useRef<HTMLFormElement>(null);
  const [edit, setEdit] = useState<Edit>();
  const [errors, setErrors] = useState<FieldErrors>({});
  const [outcome, setOutcome] = useState("");
  const [restarts, setRestarts] = useState(0);
  // The form's own requests can return a newer fleet than the page has.
  const [received, setReceived] = useState<Fleet | FleetWritten>(fleet);
  const current = strategyOf(received.index > fleet.index ? received : fleet);
  const { base, draft } = edit ?? { base: current, draft: toDraft(current) };
  useUnsaved(!!edit);

  function change(part: Partial<Draft>) {
    setEdit({ base, draft: { ...draft, ...part } });
    setOutcome("");
  }

  function restart(next?: Edit) {
    setEdit(next);
    setErrors({});
    setOutcome("");
    setRestarts(restarts + 1);
  }
  // A restart removes the button that was pressed.
  useLayoutEffect(() => {
    if (restarts) form.current?.querySelector<HTMLElement>("[name=preset]:checked")?.focus();
  }, [restarts]);

  function refuse(byField: FieldErrors) {
    setErrors(byField);
    setOutcome("Nothing was saved.");
  }

  const { busy, error, onSubmit } = useSubmit(async () => {
    setEdit({ base, draft });
    setErrors({});
    setOutcome("");
    const invalid = finalStepErrors(draft);
    if (invalid) return refuse(invalid);
    // A fleet's PATCH has no precondition, so compare with the leader's state just before it.
    const latest = await get<Fleet>(query(url, { consistency: "strong" }));
    setReceived(latest);
    if (!isSame(strategyOf(latest), base)) return refuse({});
    try {
      const written = await send<FleetWritten>("PATCH", url, { settings: { strategy: toStrategy(draft) } });
      setReceived(written);
      setEdit(undefined);
      setOutcome(written.unchanged ? "The strategy is unchanged." : "The strategy is saved.");
    } catch (refusal) {
      const byField = errorsByField(refusal, draft);
      if (!byField) throw refusal;
      refuse(byField);
    }
  });
  useLayoutEffect(() => form.current?.querySelector<HTMLElement>("[aria-invalid=true]")?.focus(), [errors]);

  const strategyFlag = draft.preset ? `--strategy ${word(draft.preset)}` : "--strategy-file strategy.yaml";
  return (
    <form ref={form} class="strategy" aria-label="Rollout strategy" onSubmit={onSubmit}>
      <div class="form">
        <PresetChoice draft={draft} onChange={change} />
        {!draft.preset && (
          <>
            <section class="card">
              <h2>Steps</h2>
              <p class="hint">
                Each step adds proxies; a share includes the earlier steps. A selector matches labels and the fields
                zone, region, build and id. The bake time, such as 30s or 5m, is how long a step must run without
                problems. A step that adds no proxies is usually skipped, with its approval.
              </p>
              <StepsEditor steps={draft.steps} errors={errors} onChange={(steps) => change({ steps })} />
            </section>
            <Options draft={draft} errors={errors} onChange={change} />
          </>
        )}
      </div>
      <section class="card strategy-preview">
        <h2>How a change {edit ? "will roll" : "rolls"} out</h2>
        <StrategySummary strategy={toStrategy(draft)} />
        <RolloutNotice fleet={fleet} />
        {/* During a save, the page may already have the result. */}
        {!busy && !isSame(base, current) && (
          <Conflict current={current} keep={() => restart({ base: current, draft })} discard={() => restart()} />
        )}
        <Trouble error={edit && error} />
        <div class="actions">
          <button type="submit" class="main" aria-busy={busy}>
            Save strategy
          </button>
          {edit && (
            <button type="button" onClick={() => restart()}>
              Discard edits
            </button>
          )}
          <span role="status">{outcome}</span>
        </div>
        <Command text={`ecpctl create fleet ${word(fleet.name)} ${strategyFlag} --tenant ${word(fleet.tenant)}`} />
      </section>
    </form>
  );
}

interface PartProps {
  draft: Draft;
  onChange: (part: Partial<Draft>) => void;
}

/** Custom steps start as those of the preset that was chosen last, unless there are custom steps already. */
function PresetChoice({ draft, onChange }: PartProps) {
  const choices = [...presets, { name: "", title: "Custom", about: "Your own steps, bake times and approvals" }];

  function choose(preset: string) {
    const fromPreset = !preset && !draft.hasOwnSteps;
    onChange(fromPreset ? { ...toDraft(toStrategy(draft)), preset, hasOwnSteps: true } : { preset });
  }

  return (
    <fieldset class="card strategy-presets">
      <legend>
        <h2>Rollout strategy</h2>
      </legend>
      {choices.map(({ name, title, about }) => (
        <label key={name}>
          <input
            type="radio"
            name="preset"
            value={name}
            checked={draft.preset === name}
            onChange={() => choose(name)}
          />
          <b>{title}</b> <small>{about}</small>
        </label>
      ))}
    </fieldset>
  );
}

function Options({ draft, errors, onChange }: PartProps & { errors: FieldErrors }) {
  const bind = (name: "onFailure" | "bake" | "timeout" | "tolerate") => ({
    name,
    value: draft[name],
    required: true,
    autocomplete: "off",
    onInput: (e: Event) => onChange({ [name]: (e.currentTarget as HTMLInputElement).value }),
  });
  return (
    <section class="card strategy-options">
      <h2>Options</h2>
      <div class="fields">
        <Field label="If a rollout fails" hint="A paused change stays where it is.">
          {(control) => (
            <select {...control} {...bind("onFailure")}>
              <option value="return">Roll it back</option>
              <option value="hold">Pause it</option>
            </select>
          )}
        </Field>
        <Field label="Final bake time" hint="From the last step until the change is stable." errors={errors.bake}>
          {(control) => <input {...control} {...bind("bake")} />}
        </Field>
        <Field label="Timeout" hint="How long a proxy may take to accept the change." errors={errors.timeout}>
          {(control) => <input {...control} {...bind("timeout")} />}
        </Field>
        <Field
          label="Tolerated rejections (%)"
          hint="Applies once an earlier step has accepted the change."
          errors={errors.tolerate}
        >
          {(control) => <input {...control} {...bind("tolerate")} type="number" min={0} max={100} step="any" />}
        </Field>
      </div>
    </section>
  );
}

function RolloutNotice({ fleet }: { fleet: Fleet }) {
  if (fleet.state !== "Progressing" && fleet.state !== "Paused") {
    return <p class="hint">A new strategy applies from the next change. Saving it starts no rollout.</p>;
  }
  return (
    <p class="callout">
      The rollout of revision {fleet.revision} is {fleet.state === "Paused" ? "paused" : "in progress"}, and keeps its
      steps and approvals. A new strategy applies from the next change, which also delivers any unfinished ones.
    </p>
  );
}

function Conflict({ current, keep, discard }: { current: Strategy; keep: () => void; discard: () => void }) {
  return (
    <div class="callout warning" role="alert">
      <p>
        <b>Somebody else changed the strategy while you were editing.</b> It is now:
      </p>
      <StrategySummary strategy={current} />
      <div class="actions">
        <button type="button" onClick={discard}>
          Use their version
        </button>
        <button type="button" onClick={keep}>
          Continue with mine
        </button>
      </div>
    </div>
  );
}
