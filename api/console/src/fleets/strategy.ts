// Rollout strategies: what the presets stand for, and how to say a strategy in plain words.
import { count } from "../components/parts";
import type { OwnStrategy, Strategy, StrategyStep } from "../wire";

export const allProxies: StrategyStep = { percent: 100 };
const onePerBuild: StrategyStep = { proxies: 1, per: "build" };

/** The options of every preset, and of a custom strategy that omits them. */
export const defaults = { timeout: "30s", bake: "1m", tolerate: "1%", on_failure: "return" } as const;

interface Preset {
  name: string;
  title: string;
  about: string;
  steps: StrategyStep[];
}

/** The API has only the names of the presets. TestConsoleStrategyPresets compares the steps with the node's. */
export const presets: Preset[] = [
  {
    name: "prove",
    title: "Prove (default)",
    about: "One proxy of each Envoy build, then all",
    steps: [onePerBuild, allProxies],
  },
  {
    name: "canary",
    title: "Canary",
    about: "One proxy, 10%, 50%, then all",
    steps: [{ proxies: 1, bake: "1m" }, { percent: 10, bake: "1m" }, { percent: 50, bake: "1m" }, allProxies],
  },
  {
    name: "zones",
    title: "Zones",
    about: "One proxy of each Envoy build, then zone by zone",
    steps: [onePerBuild, { per: "zone", bake: "1m" }, allProxies],
  },
  { name: "now", title: "Now", about: "All proxies at once", steps: [allProxies] },
];

/** Returns the steps and options of a strategy, or undefined for a preset of a newer node. */
export function expand(strategy: Strategy): Required<OwnStrategy> | undefined {
  if (typeof strategy !== "string") return { ...defaults, ...strategy };
  const preset = presets.find((p) => p.name === strategy);
  return preset && { ...defaults, steps: preset.steps };
}

/** Returns the steps before the last one. Every rollout ends with all proxies, and ignores any later step. */
export function earlySteps(steps: StrategyStep[]): StrategyStep[] {
  const last = steps.findIndex((step) => (step.percent ?? 0) >= 100);
  return last < 0 ? steps : steps.slice(0, last);
}

/** Names the proxies that a step adds, such as "10% of the fleet". */
export function describeTarget(step: StrategyStep): string {
  if (step.per === "zone") return "one zone at a time";
  if (step.selector) return `the proxies with ${step.selector}`;
  if (step.percent) return `${step.percent}% of the fleet`;
  if (!step.proxies) return "no proxies yet";
  const proxies = count(step.proxies, "proxy", "proxies");
  return step.per === "build" ? `${proxies} of each Envoy build` : proxies;
}

/** Says what a rollout waits for after a step, such as "5 minutes and an approval", or returns "". */
export function describeWait(step: StrategyStep): string {
  return [describeDuration(step.bake), step.approval && "an approval"].filter(Boolean).join(" and ");
}

/** Returns one sentence with all steps. */
export function describeSteps(steps: StrategyStep[]): string {
  const early = earlySteps(steps).map((step) => {
    const wait = describeWait(step);
    return describeTarget(step) + (wait && ` (wait for ${wait})`);
  });
  if (!early.length) return "A change goes to all proxies at once.";
  return `A change goes to ${early.join(", then ")}, then all proxies.`;
}

const units: Record<string, string> = { h: "hour", m: "minute", s: "second", ms: "millisecond" };

/** Turns "1h30m" into "1 hour 30 minutes", and a zero duration into "". Other text stays as it is. */
export function describeDuration(duration = ""): string {
  if (!/^(\d+(\.\d+)?(ms|[hms]))+$/.test(duration)) return duration === "0" ? "" : duration;
  return [...duration.matchAll(/([\d.]+)([a-z]+)/g)]
    .filter(([, amount]) => Number(amount) > 0)
    .map(([, amount, unit = ""]) => count(Number(amount), units[unit] ?? unit))
    .join(" ");
}
