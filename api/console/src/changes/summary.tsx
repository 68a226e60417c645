// The one summary of a change, for every place where somebody decides: who, when, why, and the effect on
// each site, with the YAML folded below.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { allChanges, Changes, Draining, Remarks } from "../components/diff";
import { count } from "../components/parts";
import type { Changed, RolloutStep } from "../wire";
import { type Effects, Removals, SiteEffects } from "./effects";
import { OriginList, type Origins } from "./origins";

/** A dry run, or the difference between two revisions. */
export type Preview = Effects &
  Partial<Pick<Changed, "changed" | "documents" | "warnings" | "notices">> & {
    /** Set if the effect on sites was not computed, as for endpoints. */
    sitesUnknown?: boolean;
  };

const mostRemarks = 5;

interface Props {
  /** What the decision does, in a sentence or two. */
  lead?: ComponentChildren;
  origins?: Origins;
  /** Absent while it loads. */
  preview?: Preview;
  /** The buttons that decide. Everything above them is kept short, and in a dialog they stay in view. */
  decision?: ComponentChildren;
  /** Effects that the preview does not have. */
  children?: ComponentChildren;
}

export function ChangeSummary({ lead, origins, preview, decision, children }: Props) {
  const [showsYaml, setShowsYaml] = useState(false);
  const comparesSites = !!preview?.changed?.length && !preview.sitesUnknown;
  return (
    <div class="change-summary">
      <div class="lead" role="status">
        {lead}
        {comparesSites && <Removals of={preview} />}
      </div>
      {origins && <OriginList origins={origins} />}
      {comparesSites && <SiteEffects of={preview} />}
      {children}
      {preview && <FewRemarks of={preview} />}
      {decision && <div class="decision">{decision}</div>}
      {preview?.changed && (
        <div class="sources">
          {allChanges(preview).length > 0 && (
            <div class="row">
              <p class="caption">{count(allChanges(preview).length, "changed object")}</p>
              <button type="button" aria-expanded={showsYaml} onClick={() => setShowsYaml(!showsYaml)}>
                {showsYaml ? "Hide YAML" : "Show YAML"}
              </button>
            </div>
          )}
          <Changes changed={preview.changed} documents={preview.documents} folded={!showsYaml} />
        </div>
      )}
    </div>
  );
}

/** Folds a long list of remarks, which would push the decision far down. Warnings come before notes. */
function FewRemarks({ of: { warnings = [], notices = [] } }: { of: Preview }) {
  const shownNotices = Math.max(0, mostRemarks - warnings.length);
  const folded = warnings.length + notices.length - mostRemarks;
  if (!warnings.length && !notices.length) return null;
  return (
    <div class="remarks">
      <Remarks warnings={warnings.slice(0, mostRemarks)} notices={notices.slice(0, shownNotices)} />
      {folded > 0 && (
        <details>
          <summary>{count(folded, "more warning or note", "more warnings or notes")}</summary>
          <Remarks warnings={warnings.slice(mostRemarks)} notices={notices.slice(shownNotices)} />
        </details>
      )}
    </div>
  );
}

/** Says which proxies a previewed change reaches. */
export function Reach({ of: { changed, documents, affected } }: { of: Changed }) {
  if (documents && !changed.length) {
    return <p>The generated Envoy resources stay the same, so this change affects no proxies.</p>;
  }
  if (!affected || !changed.length) return null;
  const first = affected.steps.length > 1 ? affected.steps[0]?.proxies : 0;
  return (
    <p>
      This change will reach {count(affected.connected, "connected proxy", "connected proxies")} in{" "}
      {count(Math.max(affected.steps.length, 1), "step")}
      {!!first && `, starting with ${count(first, "proxy", "proxies")}`}.
      <ApprovalStops steps={affected.steps} />
      <Draining listeners={affected.draining} />
    </p>
  );
}

/** Names the steps after which a rollout waits for a person, as a further sentence of a paragraph. */
function ApprovalStops({ steps }: { steps: RolloutStep[] }) {
  const numbers = steps.flatMap((step, i) => (step.approval ? [i + 1] : []));
  if (!numbers.length) return null;
  return (
    <>
      {" "}
      It will <b>stop for an approval</b> after {numbers.length > 1 ? "steps" : "step"} {numbers.join(", ")}.
    </>
  );
}
