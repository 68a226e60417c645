// The state of the strategy form, and its conversion from and to the API's strategy.
import { Problem } from "../client/rest";
import type { OwnStrategy, Strategy, StrategyStep } from "../wire";
import { allProxies, defaults, earlySteps, expand } from "./strategy";

/** How a step selects its proxies. */
export type Target = "proxies" | "build" | "percent" | "selector" | "zone";

export interface StepDraft {
  /** Identifies the step's fields while steps are added and moved. */
  id: number;
  target: Target;
  /** The count, percentage or selector. */
  value: string;
  bake: string;
  approval: boolean;
  /** The step as it was read, with any fields that the form does not show. */
  original: StrategyStep;
}

export interface Draft {
  /** The name of a preset, or "" for the steps and options below. */
  preset: string;
  steps: StepDraft[];
  /** The steps are the user's, so they are kept while a preset is chosen. */
  hasOwnSteps: boolean;
  timeout: string;
  bake: string;
  /** A percentage, without its sign. */
  tolerate: string;
  onFailure: string;
  /** The strategy as it was read, with any fields that the form does not show. */
  original: OwnStrategy;
}

/** The API writes five minutes as "5m0s". */
function shorten(duration = ""): string {
  return duration.replace(/m0s$/, "m").replace(/h0m$/, "h");
}

function targetOf(step: StrategyStep): Target {
  if (step.per === "zone") return "zone";
  if (step.selector) return "selector";
  if (step.percent) return "percent";
  return step.per === "build" ? "build" : "proxies";
}

export function toStepDraft(step: StrategyStep, id: number): StepDraft {
  return {
    id,
    target: targetOf(step),
    value: String(step.selector || step.percent || step.proxies || ""),
    bake: shorten(step.bake),
    approval: step.approval ?? false,
    original: step,
  };
}

export function toDraft(strategy: Strategy): Draft {
  const original = expand(strategy) ?? { ...defaults, steps: [allProxies] };
  return {
    preset: typeof strategy === "string" ? strategy : "",
    steps: earlySteps(original.steps).map(toStepDraft),
    hasOwnSteps: typeof strategy !== "string",
    timeout: shorten(original.timeout),
    bake: shorten(original.bake),
    tolerate: original.tolerate.replace("%", ""),
    onFailure: original.on_failure,
    original,
  };
}

function toStep({ target, value, bake, approval, original }: StepDraft): StrategyStep {
  const per = target === "build" || target === "zone" ? target : undefined;
  return {
    ...original,
    proxies: target === "proxies" || target === "build" ? Number(value) : undefined,
    per: target === targetOf(original) ? original.per : per,
    selector: target === "selector" ? value.trim() : undefined,
    percent: target === "percent" ? Number(value) : undefined,
    bake: bake.trim() || undefined,
    approval: approval || undefined,
  };
}

export function toStrategy(draft: Draft): Strategy {
  if (draft.preset) return draft.preset as Strategy;
  const { original } = draft;
  const steps = [...draft.steps.map(toStep), ...original.steps.slice(earlySteps(original.steps).length)];
  return {
    ...original,
    steps: steps.length ? steps : [allProxies],
    timeout: draft.timeout.trim(),
    bake: draft.bake.trim(),
    tolerate: `${draft.tolerate}%`,
    on_failure: draft.onFailure === "hold" ? "hold" : "return",
  };
}

/** Returns the name of a step's control. */
export function stepField(step: StepDraft, part: "target" | "value" | "bake" | "approval"): string {
  return `step-${step.id}-${part}`;
}

/** Validation errors by the name of their control. */
export type FieldErrors = Record<string, string[]>;

/** Finds the steps of 100%. The API accepts them, but a rollout ignores their approval and all later steps. */
export function finalStepErrors(draft: Draft): FieldErrors | undefined {
  const final = draft.steps.filter((step) => step.target === "percent" && Number(step.value) >= 100);
  if (draft.preset || !final.length) return undefined;
  const text = "Enter less than 100, or remove this step. The last step already has all remaining proxies.";
  return Object.fromEntries(final.map((step) => [stepField(step, "value"), [text]]));
}

/** Assigns the API's validation errors to the controls. It returns undefined if one of them has no control. */
export function errorsByField(error: unknown, draft: Draft): FieldErrors | undefined {
  if (!(error instanceof Problem) || !error.errors.length || draft.preset) return undefined;
  const errors: FieldErrors = {};
  for (const { path = "", detail } of error.errors) {
    const fields = path === "settings.strategy" ? fieldsInText(detail, draft) : fieldsAtPath(path, draft);
    if (!fields.length) return undefined;
    for (const field of fields) errors[field] = [...(errors[field] ?? []), detail];
  }
  return errors;
}

function fieldsAtPath(path: string, draft: Draft): string[] {
  const [, option] = /^settings\.strategy\.(timeout|bake|tolerate)$/.exec(path) ?? [];
  if (option) return [option];
  const [, index, key] = /^settings\.strategy\.steps\[(\d+)\]\.(\w+)$/.exec(path) ?? [];
  const step = draft.steps[Number(index)];
  return step ? [stepField(step, key === "bake" ? "bake" : "value")] : [];
}

/** The state machine's errors have the path of the whole strategy, and name the field only in their text. */
function fieldsInText(detail: string, draft: Draft): string[] {
  const [, number, bake] = /\bstep (\d+)(.*bake)?/.exec(detail) ?? [];
  const step = draft.steps[Number(number) - 1];
  if (step) return [stepField(step, bake ? "bake" : "value")];
  return number ? [] : ["timeout", "bake", "tolerate"].filter((option) => detail.includes(option));
}
