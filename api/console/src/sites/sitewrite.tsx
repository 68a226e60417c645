// A write to a site, with its preview.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { path, Problem, query, send } from "../client/api";
import { passable } from "../changes/change";
import { draftOrigins } from "../changes/origins";
import { ChangeSummary, Reach } from "../changes/summary";
import { isProbeRefusal } from "../components/findings";
import { useDryRun } from "../components/form";
import { Advice } from "../components/health";
import type { SiteChanged, SitePatch } from "../wire";

export function sitePath(tenant: string, fleet: string, host: string): string { return path("tenants", tenant, "fleets", fleet, "sites", host); }

/** The labels of the checkbox that overrides a refusal. */
const overrides: Record<string, string> = {
  site_edited: "Overwrite the edit in the site's documents", host_in_use: "Take the hostname from the other route",
  ...Object.fromEntries(passable.map((code) => [code, "Force this change"])),
};

/** The site that a write is meant for. */
interface Expected {
  /** "none" if the site must not exist. */
  version?: string;
  /** Fails if the site has changed. The version does not cover the settings of its Gateway. */
  check?: () => Promise<void>;
}

/**
 * Previews a write, and performs it for the expected version, or else for the revision that was previewed.
 * A forced write applies only to the body that was refused.
 */
export function useSiteWrite(method: string, url: string, body: SitePatch, { version, check }: Expected = {}) {
  const request = url && url + JSON.stringify([version, body]), [forced, setForced] = useState({ request: "", code: "" });
  const force = !!request && forced.request === request, [round, setRound] = useState(0);
  const write = (dry_run: boolean, more?: SitePatch, probe?: string) => {
    const create = method === "PATCH" && !version;
    return send<SiteChanged>(method, query(url, { dry_run, content: dry_run, force, probe, create, expect_version: version }), { ...body, ...more });
  };
  const { result, error } = useDryRun(request && `${round} ${force} ${request}`, () => write(true).finally(check));
  const code = force ? forced.code : error instanceof Problem ? error.code : "";
  const override = overrides[code] && (
    <label><input type="checkbox" name="force" checked={force} onChange={() => setForced({ request: force ? "" : request, code })} /> {overrides[code]}</label>
  );
  const apply = async (message?: string, probe?: string) => {
    const affectsOthers = force || !version;
    try {
      await check?.();
      return await write(false, { message, expect_revision: affectsOthers ? result?.change?.revision : undefined }, probe);
    } catch (e) {
      if (!isProbeRefusal(e)) setRound(round + 1); // somebody else may have changed the fleet
      throw e;
    }
  };
  return { result, error, override, apply };
}

/** The summary of a write. of is absent until its preview has arrived. */
export function Effect({ of, message, decision }: { of?: SiteChanged; message?: string; decision?: ComponentChildren }) {
  const { change, actions, notices = [], fleet, fleet_created } = of ?? {};
  const lead = <>{fleet_created && <p>This creates the fleet <b>{fleet}</b>.</p>}{change && <Reach of={change} />}</>;
  return (
    <ChangeSummary lead={lead} origins={of && draftOrigins(message)} preview={{ ...change, notices: [...notices, ...change?.notices ?? []] }} decision={decision}>
      {actions?.map((text) => <p class="detail"><Advice text={text} /></p>)}
    </ChangeSummary>
  );
}
