// Starts or ends a site's maintenance from its page, without the form.
import { useState } from "preact/hooks";
import { Conflict } from "../changes/conflict";
import { Question, Refusal } from "../changes/refusal";
import { useRestoredInput } from "../changes/undone";
import { Field, TextFile } from "../components/form";
import { Command, Panel, Trouble, word } from "../components/parts";
import { describeDraft, draftOf } from "./draft";
import { Effect, type Settings, sitePath, useSiteBase, useSiteWrite } from "./sitewrite";

const defaultPage = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width">
<title>Down for maintenance</title>
<h1>Down for maintenance</h1>
<p>Please try again later.</p>
`;

export function MaintenanceDialog({ tenant, fleet, host, loaded, action, close }: {
  tenant: string; fleet: string; host: string;
  /** Only the value at the time of opening counts, because the page behind the dialog stays live. */
  loaded?: Settings;
  action: "start" | "end"; close: () => void;
}) {
  const { restored, submitted } = useRestoredInput<string>();
  const [page, setPage] = useState(restored ?? defaultPage);
  const starts = action === "start", label = "Maintenance page";
  const url = sitePath(tenant, fleet, host);
  const base = useSiteBase(url, loaded);
  const write = useSiteWrite({
    method: "PATCH",
    url: page.trim() ? url : "",
    body: { maintenance: starts ? page : null },
    message: `${action} the maintenance of ${host}`,
    base,
    form: starts ? submitted(page) : undefined,
    done: close,
  });
  const draftFor = (site?: Settings) => draftOf(host, fleet, site?.spec);
  const mine = describeDraft({ ...draftFor(base.value), maintenance: starts ? page : "" });
  const decision = (
    <>
      <div class="actions"><button class="main" disabled={!write.ready}>{starts ? "Start" : "End"}</button></div>
      <Question of={write} />
    </>
  );
  return (
    <Panel title={`${starts ? "Start" : "End"} the maintenance of ${host}?`} dismiss="Cancel" close={close}>
      <form class="form" onSubmit={write.apply}>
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
        {base.latest && (
          // The patch has one field, so there is nothing to merge.
          <Conflict name="this site" base={base} show={(site) => describeDraft(draftFor(site))} mine={mine}
            unconfirmed={write.unconfirmed} discard={close} merge={() => {}} />
        )}
        <Trouble error={base.latest ? write.failure : "This site no longer exists."} />
        <Refusal of={write} place={{ tenant, fleet }} />
        <Effect of={write.preview} decision={decision} />
        <Command text={`ecpctl expose ${word(host)} ${starts ? "--maintenance page.html" : "--without maintenance"} --fleet ${word(fleet)}`} />
      </form>
    </Panel>
  );
}
