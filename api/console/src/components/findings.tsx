// The notices about what a write has done to visitors.
import { useEffect } from "preact/hooks";
import { Remarks } from "./diff";
import { Trouble } from "./parts";
import { dismissWritten, written } from "./written";

/** Shows the findings of the last write until they are dismissed. */
export function WrittenFindings() {
  useEffect(() => dismissWritten, []); // they are not for the next tenant or user
  const { findings, message, failure } = written.value;
  if (!findings.length && !message && !failure) return null;
  const applied = `The change was applied${findings.length ? ", with findings" : ""}`;
  return (
    <section class="card findings" role="status" aria-label="Findings">
      <div class="row"><h2>{failure ? "An earlier change was not confirmed" : applied}</h2><button type="button" onClick={dismissWritten}>Dismiss</button></div>
      <Trouble error={failure} />
      {message && <p>{message}</p>}
      <Remarks notices={findings} />
    </section>
  );
}
