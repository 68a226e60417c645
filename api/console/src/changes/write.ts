// The life of every reviewed write: its preview, the override of a refusal, and the write itself.
import { useEffect, useMemo, useState } from "preact/hooks";
import { isTransient, Problem, send } from "../client/api";
import { showFailure, showFindings, useIsOpen } from "../components/written";
import type { FieldError } from "../wire";
import { isAccepted, probeRefusals, refusals } from "./reasons";

/** The query parameters that decide what the node may refuse. */
export type Overrides = { force: boolean; probe?: string };

export interface Previewed<T> {
  /** Absent until the preview of the current request has arrived. */
  preview?: T;
  /** Why there is no preview. */
  refusal?: unknown;
  /** The refusal that the user has chosen to override. */
  forced?: Problem;
  toggleForce: () => void;
  /** Discards the preview and any override, and asks again. */
  refresh: () => void;
  /** Differs for each edit, refresh and override. */
  key: symbol;
}

/** Sends a dry run. It fails if the write would, also for the one refusal that a dry run has as a notice. */
export async function sendDryRun<T>(method: string, url: string, body: unknown): Promise<T> {
  type Noticed = { notices?: FieldError[]; change?: Noticed };
  const result = await send<T & Noticed>(method, url, body);
  const notices = [...(result.notices ?? []), ...(result.change?.notices ?? [])];
  const unfinished = notices.find((notice) => notice.code === "rollout_unfinished");
  if (unfinished) throw new Problem(409, "rollout_unfinished", unfinished.detail);
  return result;
}

/** Returns a new symbol whenever a value changes, even to an earlier one. */
function useEpoch(...values: unknown[]): symbol {
  return useMemo(() => Symbol(), values);
}

const typingPauseMs = 400;
const retryPauseMs = 2000;

/** Runs a dry run once typing pauses, and again after a transient failure. */
function useDryRun<T>(key: symbol, run?: () => Promise<T>): { result?: T; error?: unknown } {
  const [outcome, setOutcome] = useState<{ key: symbol; result?: T; error?: unknown }>();
  useEffect(() => {
    if (!run) return;
    let wanted = true;
    const attempt = async () => {
      try {
        const result = await run();
        if (wanted) setOutcome({ key, result });
      } catch (error) {
        if (!wanted) return;
        setOutcome({ key, error });
        if (isTransient(error)) timer = setTimeout(attempt, retryPauseMs);
      }
    };
    let timer = setTimeout(attempt, typingPauseMs);
    return () => {
      wanted = false;
      clearTimeout(timer);
    };
  }, [key]);
  return outcome?.key === key ? outcome : {};
}

/**
 * Previews a write. `request` identifies its content, and "" previews nothing. Force silences every check, so it
 * ends when the request or the fleet may have changed.
 */
export function usePreview<T>(request: string, run: (overrides: Overrides) => Promise<T>): Previewed<T> {
  const [round, setRound] = useState(0);
  const [override, setOverride] = useState<{ subject: symbol; refusal: Problem }>();
  const subject = useEpoch(request, round);
  const forced = override?.subject === subject ? override.refusal : undefined;
  const key = useEpoch(subject, forced);
  // A forced write is not probed, so its preview is.
  const overrides = forced ? { force: true, probe: "refuse" } : { force: false };
  const { result, error } = useDryRun(key, request ? () => run(overrides) : undefined);
  return {
    preview: result,
    refusal: error,
    forced,
    key,
    toggleForce: () => setOverride(!forced && error instanceof Problem ? { subject, refusal: error } : undefined),
    refresh: () => setRound((old) => old + 1),
  };
}

interface Steps<T, Result> {
  preview: (overrides: Overrides) => Promise<T>;
  /** If it is forced, it must fail unless the state is still that of the preview. */
  write: (preview: T, overrides: Overrides) => Promise<Result>;
  /** Not called if the form has closed, because the user may be in another one by then. */
  done: (result: Result) => void;
  /** Returns the message that replaces `done` if the form has closed. */
  missed?: (result: Result) => string | undefined;
}

export interface Write<T> extends Previewed<T> {
  /** Whether there is a preview, and no write is under way. */
  ready: boolean;
  /** Also serves as a form's onSubmit. */
  apply: (event: Event) => void;
  /** Why the last attempt failed. */
  failure?: unknown;
  /** Whether the last attempt may have succeeded without a response. */
  unconfirmed: boolean;
  /** The findings that have refused the previewed write, which `applyAnyway` overrides. */
  findings?: FieldError[];
  applyAnyway: () => void;
}

/** Performs a write only as it was previewed, and shows the findings in its result. */
export function useWrite<T, Result extends { notices?: FieldError[] }>(
  request: string,
  { preview: run, write, done, missed }: Steps<T, Result>,
): Write<T> {
  const previewed = usePreview(request, run);
  const { preview, forced, key } = previewed;
  const edit = useEpoch(request);
  const [busy, setBusy] = useState(false);
  const [failed, setFailed] = useState<{ edit: symbol; key: symbol; error: unknown }>();
  const isOpen = useIsOpen();

  /** probe=off silences all findings, so it follows only a fresh refusal that has none but the accepted ones. */
  async function attempt(accepted?: FieldError[]) {
    if (busy || !preview) return;
    setBusy(true);
    try {
      const result = await write(preview, { force: !!forced, probe: "refuse" }).catch((error) => {
        const isOverridden = accepted && isProbeRefusal(error) && isAccepted(error.errors, accepted);
        if (!isOverridden) throw error;
        return write(preview, { force: !!forced, probe: "off" });
      });
      setFailed(undefined);
      showFindings(result, isOpen.current ? undefined : missed?.(result));
      if (isOpen.current) done(result);
    } catch (error) {
      if (!isOpen.current) showFailure(error instanceof Problem && error.unconfirmed ? describe(error) : error);
      setFailed({ edit, key, error });
      if (!isProbeRefusal(error)) previewed.refresh(); // somebody else may have changed the fleet
    } finally {
      setBusy(false);
    }
  }

  const error = busy ? undefined : failed?.error;
  const unconfirmed = error instanceof Problem && error.unconfirmed;
  const findings = isProbeRefusal(error) && failed?.key === key ? error.errors : undefined;
  const isRelevant = unconfirmed || failed?.edit === edit;
  return {
    ...previewed,
    ready: !!preview && !busy,
    apply: (event) => {
      event.preventDefault();
      attempt();
    },
    failure: isRelevant ? describe(error) : undefined,
    unconfirmed,
    findings,
    applyAnyway: () => attempt(findings),
  };
}

function isProbeRefusal(error: unknown): error is Problem {
  return error instanceof Problem && probeRefusals.includes(error.code);
}

function describe(error: unknown): unknown {
  if (isProbeRefusal(error)) return undefined;
  if (!(error instanceof Problem)) return error;
  // A write to a site lists the certificate steps that it has completed before it failed.
  const completed = error.errors.filter(({ path }) => path === "actions");
  const reworded = (message: string) => new Problem(error.status, error.code, message, completed);
  if (error.unconfirmed) return reworded(`Your change may or may not have been saved: ${error.message}`);
  if (isTransient(error)) return `Nothing was saved: ${error.message}`;
  const isOutdated = error.code === "revision_conflict" || error.code in refusals;
  if (!isOutdated) return error;
  const extent = completed.length ? "Only the steps below were completed" : "Nothing was changed";
  return reworded(`${extent}, because the preview was out of date. Review the new one.`);
}
