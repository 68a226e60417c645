// What a write would do to visitors: the question before such a write, and the notices after it.
import { signal } from "@preact/signals";
import { useEffect, useState } from "preact/hooks";
import { Problem } from "../client/api";
import { Remarks } from "./diff";
import { Button } from "./parts";
import type { FieldError } from "../wire";

/** The codes of the refusals that probe=off overrides. */
const refusals = ["backend_unreachable", "protection_removed", "traffic_removed"];

/** The findings of the last write. They outlive its form, because the console then opens another page. */
const written = signal<FieldError[]>([]);

/** Shows the findings in the response to a write. */
export function showFindings({ notices = [] }: { notices?: FieldError[] }) {
  written.value = notices.filter((n) => n.finding);
}

export function isProbeRefusal(e: unknown): boolean {
  return e instanceof Problem && refusals.includes(e.code);
}

/** Sends a change with a value for the parameter probe, and returns the notices of the response. */
type Write = (probe: string) => Promise<FieldError[] | undefined>;

/**
 * Returns a function that writes unless there are findings, and the question to show if there are.
 * change identifies the content of the write: the question disappears when that differs. ready enables its button.
 */
export function useProbedWrite(change: string, ready: boolean, write: Write) {
  const [refused, setRefused] = useState<{ change: string; findings: FieldError[] }>();
  const attempt = async (probe: string) => showFindings({ notices: await write(probe) });
  const apply = async () => {
    setRefused(undefined);
    try {
      await attempt("refuse");
    } catch (e) {
      if (!isProbeRefusal(e)) throw e;
      setRefused({ change, findings: (e as Problem).errors });
    }
  };
  const question = refused?.change === change && (
    <div class="trouble" role="alert">
      <p>Nothing was saved, because this change may harm a site:</p>
      <ul>{refused.findings.map((f) => <li>{f.detail}</li>)}</ul>
      <div class="actions"><Button kind="danger" work={() => attempt("off")} disabled={!ready}>Apply anyway</Button></div>
    </div>
  );
  return { apply, question };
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
