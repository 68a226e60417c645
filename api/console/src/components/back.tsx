// Rolls endpoints or a secret back to a previous version.
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { getIfKept } from "../changes/origins";
import { Refusal } from "../changes/refusal";
import { planVersion } from "../changes/revert";
import { ChangeSummary } from "../changes/summary";
import { useWrite } from "../changes/write";
import { focusHeading } from "../shell/focus";
import { few, Trouble } from "./parts";
import { setParameter } from "../client/route";

/** Previews the rollback, which then fails if somebody else has written in the meantime. */
export function GoBack({ base, kind, name, to, sources = [], done, children }: {
  base: string; kind: "endpoints" | "secret"; name: string; to: number;
  /** The sources that discover the service's endpoints. */
  sources?: string[];
  done: () => void; children: ComponentChildren;
}) {
  const [part, setPart] = useState("add");
  const followed = sources.length > 0;
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => heading.current?.focus(), [to]); // the link that has opened it can be far below
  const close = () => {
    focusHeading();
    setParameter("back", "");
  };
  const write = useWrite(JSON.stringify([base, to, followed, part]), {
    preview: async () => {
      const now = await getIfKept<{ version: string }>(base);
      return planVersion(base, { kind, name, revert_to: to }, now?.version, followed ? part : undefined);
    },
    write: (plan) => plan.write!(),
    done: () => {
      done();
      close();
    },
    missed: ({ text }) => text,
  });
  const plan = write.preview;
  const decision = (
    <div class="actions">
      <button type="button" class="main" onClick={write.apply} disabled={!write.ready}>Roll back to version {to}</button>
      <button type="button" onClick={close}>Cancel</button>
    </div>
  );
  return (
    <section class="card" aria-label="Roll back">
      <h2 ref={heading} tabIndex={-1}>Roll back to version {to}?</h2>
      {followed && (
        <label>
          This service gets its endpoints from {few(sources)}. Use the restored endpoints <select value={part} onChange={(e) => setPart(e.currentTarget.value)}>
            <option value="add">in addition to the discovered ones</option>
            <option value="instead">instead of the discovered ones</option>
          </select>
        </label>
      )}
      <Trouble error={write.failure} />
      <Refusal of={write} isRollback unforceable />
      <ChangeSummary lead={plan?.lead} origins={plan?.origins} preview={plan?.preview} decision={decision}>
        {children}
      </ChangeSummary>
    </section>
  );
}
