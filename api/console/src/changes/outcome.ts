// What has become of a revision.
import type { Fleet, Revision, Rollout, Undone } from "../wire";

export interface Outcome {
  /** The state of its badge. */
  state: string;
  text: string;
  /** The revision that has undone it. */
  undoneBy?: number;
  /** Says what a later revision has done with it. */
  note?: string;
  reason?: string;
  /** Its change is no longer part of the fleet, so there is nothing to revert. */
  gone?: boolean;
  /** It was rejected or did harm, so it is no target for a rollback. */
  failed?: boolean;
}

const failures: Record<string, string> = {
  rejected: "Rejected",
  lost: "Lost proxies",
  restarted: "Crashed a proxy",
  crashed: "Crashed proxies",
  traffic: "Failed requests",
  aborted: "Aborted",
};

function failure(cause: string | undefined, reason?: string): Outcome {
  return { state: "Failed", text: failures[cause ?? ""] ?? "Failed", reason, failed: true };
}

/** A rollout that fails while it waits keeps the gate of its approval. */
export function awaitsApproval(r: Rollout): boolean {
  const gates = r.steps[r.step - 1]?.gates ?? [];
  return r.state === "Paused" && !r.cause && gates.some((g) => g.name === "approval" && g.result === "Inconclusive");
}

/** Reports whether a revision is still on its way to some proxies. */
function isSpreading(revision: number, rollouts: Rollout[]): boolean {
  const running = rollouts.filter((r) => !r.ended && !r.superseded_by && !r.spread);
  return running.some((r) => r.from < revision && revision <= r.to);
}

const requestedUndos: Record<string, { spreading: string; finished: string }> = {
  revert: { spreading: "Reverting", finished: "Reverted" },
  rollback: { spreading: "Rolling back", finished: "Rolled back" },
};

function undoneOutcome(undone: Undone, rollouts: Rollout[], own?: Rollout): Outcome {
  const spreading = isSpreading(undone.revision, rollouts);
  const note = `${spreading ? "being undone" : "undone"} by revision ${undone.revision}`;
  const gone = { gone: true, undoneBy: undone.revision, note };
  const texts = requestedUndos[undone.cause];
  if (!texts) return { ...gone, ...failure(undone.cause, undone.reason) };
  const look = spreading ? { state: "Progressing", text: texts.spreading } : { state: "idle", text: texts.finished };
  return { ...gone, ...look, failed: hasBrokenSite(own) };
}

/** The fleet keeps only its recent rollouts, so that of the revision may be missing. */
export function outcomeOf(fleet: Fleet, { revision, outcome, undone }: Revision, rollouts: Rollout[]): Outcome {
  const rollout = rollouts.find((r) => r.to === revision);
  if (undone) return undoneOutcome(undone, rollouts, rollout);
  // After a retry, the outcome is that of the later revision, which has a row of its own.
  const failedRollout = rollouts.find((r) => r.reverted?.includes(revision));
  const isUndecided = outcome === "pending" || outcome === "delivered";
  if (failedRollout && isUndecided) {
    return { ...failure(failedRollout.cause, failedRollout.reason), note: "retried by a later revision" };
  }
  const isKnown = !!outcome && outcome !== "unknown";
  if (!isKnown && rollout?.state === "Degraded") return { ...failure(rollout.cause, rollout.reason), gone: true };
  if (rollout?.state === "Paused" && rollout.cause) return failure(rollout.cause, rollout.reason);
  if (hasBrokenSite(rollout)) {
    return { state: "broken", text: "Broke a site", reason: rollout?.site_check?.detail, failed: true };
  }
  if (outcome === "stable" || revision === fleet.stable || rollout?.state === "Healthy") {
    return { state: "Healthy", text: revision === fleet.stable ? "Stable" : "Applied" };
  }
  if (outcome === "delivered") return { state: "Progressing", text: "Not yet stable" };
  if (rollout?.state === "Paused" && !rollout.ended) {
    return { state: "Paused", text: awaitsApproval(rollout) ? "Needs approval" : "Paused" };
  }
  if (outcome === "pending" || (rollout && !rollout.ended)) return { state: "Progressing", text: "Rolling out" };
  return { state: "unknown", text: "Unknown" };
}

function hasBrokenSite(rollout?: Rollout): boolean {
  return rollout?.site_check?.result === "broken";
}
