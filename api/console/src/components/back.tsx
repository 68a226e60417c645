// Takes endpoints or a secret back to an earlier content.
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { get, query, send } from "../client/api";
import { type Origins, versionOrigins } from "../changes/origins";
import { ChangeSummary } from "../changes/summary";
import { focusHeading } from "../shell/focus";
import { showFindings } from "./findings";
import { Button, few, Trouble } from "./parts";
import { setParameter } from "../client/route";
import type { EndpointsWritten, PastEndpoints, SecretWritten } from "../wire";

type Written = EndpointsWritten | SecretWritten;

interface Trial { written?: Written; origins?: Origins; error?: unknown }

/** Asks before anything is written, and shows what the API warns of. */
export function GoBack({ base, to, sources = [], done, children }: {
  base: string; to: number;
  /** Those that the service follows. A rollback cannot say where the earlier endpoints stand then. */
  sources?: string[];
  done: () => void; children: ComponentChildren;
}) {
  const [part, setPart] = useState("add");
  const followed = sources.length > 0;
  const write = async (dry_run: boolean) => {
    if (!followed) return send<Written>("POST", query(base + "/rollback", { dry_run }), { to });
    const { resource } = await get<PastEndpoints>(`${base}/history?n=${to}`);
    return send<Written>("PUT", query(base, { part, dry_run }), resource);
  };
  const [trial, setTrial] = useState<Trial>({});
  useEffect(() => {
    let wanted = true;
    const settle = (result: Trial) => { if (wanted) setTrial(result); };
    setTrial({});
    Promise.all([write(true), versionOrigins(base, to)]).then(([written, origins]) => settle({ written, origins }), (error) => settle({ error }));
    return () => { wanted = false; };
  }, [base, to, followed, part]);
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => heading.current?.focus(), [to]); // the link that has opened it can be far below
  const close = () => {
    focusHeading();
    setParameter("back", "");
  };
  const back = async () => {
    showFindings(await write(false));
    done();
    close();
  };
  const decision = (
    <div class="actions">
      <Button kind="main" work={back} disabled={!trial.written}>Roll back to version {to}</Button>
      <button type="button" onClick={close}>Cancel</button>
    </div>
  );
  const { warnings, notices } = trial.written ?? {};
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
      <Trouble error={trial.error} />
      <ChangeSummary lead={<p>The rollback reaches all affected proxies immediately.</p>} origins={trial.origins} preview={{ warnings, notices }} decision={decision}>
        {children}
      </ChangeSummary>
    </section>
  );
}
