// The notices about what a write has done to visitors.
import { signal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { Remarks } from "./diff";
import type { FieldError } from "../wire";

/** The findings of the last write. They outlive its form, because the console then opens another page. */
const written = signal<{ findings: FieldError[]; message?: string }>({ findings: [] });

/** Shows the findings in the response to a write, and any message that its form could no longer show. */
export function showFindings({ notices = [] }: { notices?: FieldError[] }, message?: string) {
  written.value = { findings: notices.filter((n) => n.finding), message };
}

/** Shows the findings of the last write until they are dismissed. */
export function WrittenFindings() {
  const dismiss = () => showFindings({});
  useEffect(() => dismiss, []); // they are not for the next tenant or user
  const { findings, message } = written.value;
  if (!findings.length && !message) return null;
  return (
    <section class="card findings" role="status" aria-label="Findings">
      <div class="row"><h2>The change was applied{findings.length > 0 && ", with findings"}</h2><button type="button" onClick={dismiss}>Dismiss</button></div>
      {message && <p>{message}</p>}
      <Remarks notices={findings} />
    </section>
  );
}
