// Starts or ends a site's maintenance from its page, without the form.
import { useState } from "preact/hooks";
import { useProbedWrite } from "../components/findings";
import { Field, TextFile, useSubmit } from "../components/form";
import { Command, Panel, Trouble, word } from "../components/parts";
import { Effect, sitePath, useSiteWrite } from "./sitewrite";

const defaultPage = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<title>Down for maintenance</title>
<h1>Down for maintenance</h1>
<p>Please try again later.</p>
`;

export function MaintenanceDialog({ tenant, fleet, host, version, action, close }: {
  tenant: string; fleet: string; host: string;
  /** That of the site on the page, or absent if it has been deleted. */
  version?: string;
  action: "start" | "end"; close: () => void;
}) {
  const [page, setPage] = useState(defaultPage), starts = action === "start", label = "Maintenance page";
  const url = page.trim() && version ? sitePath(tenant, fleet, host) : "";
  const { result, error: refusal, override, apply } = useSiteWrite("PATCH", url, { maintenance: starts ? page : null }, { version });
  const probed = useProbedWrite(page, !!result, async (probe) => {
    const done = await apply(`${action} the maintenance of ${host}`, probe);
    close();
    return done.change?.notices;
  });
  const { busy, error, onSubmit } = useSubmit(probed.apply);
  return (
    <Panel title={`${starts ? "Start" : "End"} the maintenance of ${host}?`} dismiss="Cancel" close={close}>
      <form class="form" onSubmit={onSubmit}>
        <p>{starts ? "Visitors get this page with the status 503, until you end the maintenance. A login or an allow list still applies first, and the site keeps its settings." : "The site serves its visitors again."}</p>
        {starts && (
          <Field label={label}>
            {(control) => (
              <>
                <textarea {...control} name="maintenance" value={page} rows={8} spellcheck={false} onInput={(e) => setPage(e.currentTarget.value)} />
                <TextFile label={label} load={setPage} />
              </>
            )}
          </Field>
        )}
        <Trouble error={version ? refusal ?? error : "This site no longer exists."} />
        {override}
        <Effect of={result} decision={<><div class="actions"><button class="main" disabled={busy || !result}>{starts ? "Start" : "End"}</button></div>{probed.question}</>} />
        <Command text={`ecpctl expose ${word(host)} ${starts ? "--maintenance page.html" : "--without maintenance"} --fleet ${word(fleet)}`} />
      </form>
    </Panel>
  );
}
