// What has become of a revision.
import { Badge } from "../components/parts";
import type { Fleet, Revision, Rollout } from "../wire";
import { awaitsApproval } from "./confirm";

export interface Outcome {
  /** The state of its badge. */
  state: string;
  text: string;
  /** The revision that has undone it. */
  undoneBy?: number;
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

/** The fleet keeps only its recent rollouts, so the rollout may be missing. */
export function outcomeOf(fleet: Fleet, { revision, outcome, undone }: Revision, rollout?: Rollout): Outcome {
  if (undone) {
    const gone = { gone: true, undoneBy: undone.revision };
    if (undone.cause === "revert") return { ...gone, state: "idle", text: "Reverted", failed: hasBrokenSite(rollout) };
    if (undone.cause !== "rollback") return { ...gone, ...failure(undone.cause, undone.reason) };
    return { ...gone, state: "idle", text: "Rolled back", failed: hasBrokenSite(rollout) };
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

export function OutcomeView({ outcome: { state, text, undoneBy } }: { outcome: Outcome }) {
  return (
    <div class="outcome">
      <Badge state={state}>{text}</Badge>
      {undoneBy && <small>undone by revision {undoneBy}</small>}
    </div>
  );
}
