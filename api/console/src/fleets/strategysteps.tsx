// The editor of a custom strategy's steps.
import { ArrowDown, ArrowUp, type LucideIcon, Plus, Trash2 } from "lucide-preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { Field } from "../components/form";
import { type FieldErrors, type StepDraft, stepField, type Target, toStepDraft } from "./strategydraft";

const targets: Record<Target, string> = {
  proxies: "A number of proxies",
  build: "Proxies of each build",
  percent: "A share of the fleet",
  selector: "Matching proxies",
  zone: "One zone at a time",
};

const proxyCount = { label: "Proxies", initial: "1", attributes: { type: "number", min: 1 } } as const;

/** The field that each kind of target needs. */
const valueFields = {
  proxies: proxyCount,
  build: proxyCount,
  percent: { label: "Percent", initial: "10", attributes: { type: "number", min: 0, max: 100, step: "any" } },
  selector: { label: "Selector", initial: "", attributes: { type: "text", placeholder: "region=eu" } },
  zone: undefined,
} as const;

interface Props {
  steps: StepDraft[];
  errors: FieldErrors;
  onChange: (steps: StepDraft[]) => void;
}

export function StepsEditor({ steps, errors, onChange }: Props) {
  const editor = useRef<HTMLDivElement>(null);
  // An element loses the focus when it is moved, so each action names the control to focus afterwards.
  const nextFocus = useRef("");
  useLayoutEffect(() => {
    if (nextFocus.current) editor.current?.querySelector<HTMLElement>(`[name="${nextFocus.current}"]`)?.focus();
    nextFocus.current = "";
  }, [steps]);

  function change(next: StepDraft[], focus: string) {
    nextFocus.current = focus;
    onChange(next);
  }

  function add() {
    const step = toStepDraft({ percent: 50 }, Math.max(-1, ...steps.map((s) => s.id)) + 1);
    change([...steps, step], stepField(step, "target"));
  }

  function move(step: StepDraft, to: number, button: string) {
    if (to >= 0 && to < steps.length) change(steps.filter((s) => s !== step).toSpliced(to, 0, step), button);
  }

  function remove(index: number) {
    const neighbour = steps[index + 1] ?? steps[index - 1];
    change(steps.toSpliced(index, 1), neighbour ? stepField(neighbour, "target") : "add-step");
  }

  return (
    <div ref={editor} class="form">
      {steps.map((step, i) => (
        <fieldset key={step.id} class="strategy-step">
          <legend>Step {i + 1}</legend>
          <div class="step-tools">
            <Tool
              icon={ArrowUp}
              label={`Move step ${i + 1} up`}
              name={`up-${step.id}`}
              unavailable={i === 0}
              onClick={() => move(step, i - 1, `up-${step.id}`)}
            />
            <Tool
              icon={ArrowDown}
              label={`Move step ${i + 1} down`}
              name={`down-${step.id}`}
              unavailable={i === steps.length - 1}
              onClick={() => move(step, i + 1, `down-${step.id}`)}
            />
            <Tool icon={Trash2} label={`Remove step ${i + 1}`} onClick={() => remove(i)} />
          </div>
          <StepFields step={step} errors={errors} onChange={(next) => onChange(steps.with(i, next))} />
        </fieldset>
      ))}
      <div class="strategy-step last">
        <p>
          <b>Step {steps.length + 1}</b> {steps.length ? "All remaining proxies" : "All proxies"}
        </p>
        <button type="button" name="add-step" onClick={add}>
          <Plus aria-hidden="true" /> Add step
        </button>
      </div>
    </div>
  );
}

interface ToolProps {
  icon: LucideIcon;
  label: string;
  name?: string;
  unavailable?: boolean;
  onClick: () => void;
}

/** An unavailable tool is not disabled, so that it keeps the focus when its step reaches an end of the list. */
function Tool({ icon: Icon, label, unavailable, ...button }: ToolProps) {
  return (
    <button type="button" title={label} aria-label={label} aria-disabled={unavailable} {...button}>
      <Icon aria-hidden="true" />
    </button>
  );
}

interface StepProps {
  step: StepDraft;
  errors: FieldErrors;
  onChange: (step: StepDraft) => void;
}

function StepFields({ step, errors, onChange }: StepProps) {
  const valueField = valueFields[step.target];
  const bind = (part: "value" | "bake") => ({
    name: stepField(step, part),
    value: step[part],
    spellcheck: false,
    autocomplete: "off",
    onInput: (e: Event) => onChange({ ...step, [part]: (e.currentTarget as HTMLInputElement).value }),
  });

  function retarget(target: Target) {
    const field = valueFields[target];
    onChange({ ...step, target, value: field === valueField ? step.value : (field?.initial ?? "") });
  }

  return (
    <>
      <div class="fields">
        <Field label="Send to">
          {(control) => (
            <select
              {...control}
              name={stepField(step, "target")}
              value={step.target}
              onChange={(e) => retarget(e.currentTarget.value as Target)}
            >
              {Object.entries(targets).map(([target, text]) => (
                <option key={target} value={target}>
                  {text}
                </option>
              ))}
            </select>
          )}
        </Field>
        {valueField && (
          <Field label={valueField.label} errors={errors[stepField(step, "value")]}>
            {(control) => <input {...control} {...bind("value")} {...valueField.attributes} required />}
          </Field>
        )}
        <Field label="Bake time" errors={errors[stepField(step, "bake")]}>
          {(control) => <input {...control} {...bind("bake")} placeholder="none" />}
        </Field>
      </div>
      <Field label="Wait for an approval after this step">
        {(control) => (
          <input
            {...control}
            type="checkbox"
            name={stepField(step, "approval")}
            checked={step.approval}
            onChange={(e) => onChange({ ...step, approval: e.currentTarget.checked })}
          />
        )}
      </Field>
    </>
  );
}
