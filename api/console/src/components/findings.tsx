// The notices about what a write has done to visitors.
import { signal } from "@preact/signals";
import { useEffect } from "preact/hooks";
import { Remarks } from "./diff";
import type { FieldError } from "../wire";

/** The findings of the last write. They outlive its form, because the console then opens another page. */
const written = signal<FieldError[]>([]);

/** Shows the findings in the response to a write. */
export function showFindings({ notices = [] }: { notices?: FieldError[] }) {
  written.value = notices.filter((n) => n.finding);
}

/** Shows the findings of the last write until they are dismissed. */
export function WrittenFindings() {
  const dismiss = () => { written.value = []; };
  useEffect(() => dismiss, []); // they are not for the next tenant or user
  if (!written.value.length) return null;
  return (
    <section class="card findings" role="status" aria-label="Findings">
      <div class="row"><h2>The change was applied, with findings</h2><button type="button" onClick={dismiss}>Dismiss</button></div>
      <Remarks notices={written.value} />
    </section>
  );
}
