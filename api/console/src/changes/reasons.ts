// The node's refusals of harmful writes, in the console's terms.
import type { FieldError } from "../wire";

export interface Reason {
  harm: string;
  /** How to avoid the harm. */
  advice: string;
  /** Replaces the advice for a rollback, which has no input to correct. */
  rollbackAdvice?: string;
  /** The label of the checkbox that forces the write. It is absent if force does not help. */
  override?: string;
}

const override = "Force this change";
const checkRemovals = "Check that it removes only what you intend.";

/** By problem code. */
export const refusals: Record<string, Reason> = {
  would_open: {
    harm: "This change would open a site as a side effect.",
    advice: "Keep its access control, or remove that first in a separate change.",
    rollbackAdvice: "Revert only the faulty revision in the fleet's History tab.",
    override: "Remove this access control too",
  },
  rollout_unfinished: {
    harm: "This change would take an earlier one past its pause, approval or bake time.",
    advice: "Wait for that rollout, or continue or abort it first. Your input stays here.",
  },
  would_empty: { harm: "This change would empty the fleet.", advice: checkRemovals, override },
  would_shrink: {
    harm: "This change would remove most of the fleet's configuration.",
    advice: checkRemovals,
    override,
  },
  would_grow: {
    harm: "This change would make the fleet's configuration much larger.",
    advice: "Check that it adds only what you intend.",
    override,
  },
  rejected_before: { harm: "The same change has failed before.", advice: "Correct the cause first.", override },
  in_use: {
    harm: "This change would remove something that is in use.",
    advice: "Remove the references to it first.",
    override,
  },
  provider_moved: {
    harm: "This change would send the client secrets of other sites to a new address.",
    advice: "Check the provider's endpoints.",
    override,
  },
  unusable_certificate: {
    harm: "Visitors would get a certificate that they reject.",
    advice: "Use a certificate that is valid for the site.",
    override,
  },
  unusable_secret: { harm: "A secret would not work where it is used.", advice: "Correct the secret first.", override },
  unusable_endpoints: { harm: "Envoy would reject these endpoints.", advice: "Correct them.", override },
  secret_taken: {
    harm: "This change conflicts with an existing secret.",
    advice: "Check on the Secrets page who uses it.",
    override,
  },
  site_edited: {
    harm: "Somebody has edited this site's documents directly.",
    advice: "Make your change in those documents, on the fleet's page.",
    override: "Overwrite the edit in the site's documents",
  },
  host_in_use: {
    harm: "The hostname is already in use.",
    advice: "Choose another hostname, or free this one first.",
    override: "Take the hostname from the other route",
  },
};

/** The refusals that only the write itself gets, because they need probes or traffic. */
export const probeRefusals = ["backend_unreachable", "protection_removed", "traffic_removed"];

const refusingFindings = [...probeRefusals, "backend_suspect"];

/** Identifies a finding. The text about a backend or about traffic ends with measurements, which vary. */
function subjectOf({ code, detail }: FieldError): string {
  return `${code} ${code === "protection_removed" ? detail : detail.split(/: |, which /)[0]}`;
}

/** Reports whether the user has accepted each finding that can refuse a write. */
export function isAccepted(findings: FieldError[], accepted: FieldError[]): boolean {
  const seen = new Set(accepted.map(subjectOf));
  return findings.every((finding) => !refusingFindings.includes(finding.code ?? "") || seen.has(subjectOf(finding)));
}
