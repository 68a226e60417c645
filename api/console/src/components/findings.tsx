// The notices about what a write has done to visitors.
import { signal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { Remarks } from "./diff";
import { Trouble } from "./parts";
import type { FieldError } from "../wire";

/** The findings of the last write. They outlive its form, because the console then opens another page. */
const written = signal<{ findings: FieldError[]; message?: string; failure?: unknown }>({ findings: [] });

/** Shows the findings in the response to a write, and any message that its form could no longer show. */
export function showFindings({ notices = [] }: { notices?: FieldError[] }, message?: string) {
  written.value = { findings: notices.filter((n) => n.finding), message };
}

/** Shows the error of a write whose form has closed. */
export function showFailure(failure: unknown) {
  written.value = { findings: [], failure };
}

/** Shows the findings of the last write until they are dismissed. */
export function WrittenFindings() {
  const dismiss = () => showFindings({});
  useEffect(() => dismiss, []); // they are not for the next tenant or user
  const { findings, message, failure } = written.value;
  if (!findings.length && !message && !failure) return null;
  const heading = failure ? "The change was not confirmed" : `The change was applied${findings.length ? ", with findings" : ""}`;
  return (
    <section class="card findings" role="status" aria-label="Findings">
      <div class="row"><h2>{heading}</h2><button type="button" onClick={dismiss}>Dismiss</button></div>
      {message && <p>{message}</p>}
      <Trouble error={failure} />
      <Remarks notices={findings} />
    </section>
  );
}
