// A write to a site, with its preview.
import type { ComponentChildren } from "preact";
import { path, Problem, query, send } from "../client/api";
import { type Base, useBase } from "../changes/conflict";
import { draftOrigins, getIfKept } from "../changes/origins";
import { ChangeSummary, Reach } from "../changes/summary";
import { followWrite, type Submitted } from "../changes/undone";
import { type Overrides, sendDryRun, useWrite } from "../changes/write";
import { allChanges } from "../components/diff";
import { Advice } from "../components/health";
import { lostPasswords, missedPasswords, type NewPasswords } from "./passwords";
import type { Site, SiteChanged, SitePatch } from "../wire";

export function sitePath(tenant: string, fleet: string, host: string): string { return path("tenants", tenant, "fleets", fleet, "sites", host); }

export type Settings = Pick<Site, "version" | "spec">;

/** Returns undefined for a site that a form cannot edit. */
export function settingsOf(site?: Site): Settings | undefined {
  return site?.spec && { version: site.version, spec: site.spec };
}

/** Keeps the settings that a form was opened with. The version alone does not cover those of the site's Gateway. */
export function useSiteBase(url: string, loaded?: Settings): Base<Settings> {
  return useBase(loaded, () => getIfKept<Site>(url).then(settingsOf));
}

interface SiteWrite {
  method: "PATCH" | "DELETE";
  /** "" while there is nothing to write. */
  url: string;
  body: SitePatch;
  message?: string;
  /** The site that the user has seen. Without it, the write expects the site of its preview. */
  base?: Base<Settings>;
  form?: Submitted;
  done: (passwords?: NewPasswords) => void;
}

export function useSiteWrite({ method, url, body, message, base, form, done }: SiteWrite) {
  const version = base && (base.value?.version ?? "none");
  const isPatch = method === "PATCH";
  const address = ({ force, probe }: Overrides, dry_run: boolean, expect_version?: string) => (
    query(url, { dry_run, content: dry_run, force, probe: isPatch && probe, create: isPatch && !base, expect_version })
  );
  const dryRun = (overrides: Overrides, expected?: string) => sendDryRun<SiteChanged>(method, address(overrides, true, expected), body);

  /** Returns the site's version, unless the patch now has another result, as on a Gateway with new ports. */
  async function previewedVersion(seen: SiteChanged): Promise<string> {
    const current = (seen.previous && (await getIfKept<Site>(url))?.version) || "none";
    const settings = ({ previous, spec }: SiteChanged) => JSON.stringify([previous, spec]);
    if (settings(await dryRun({ force: false }, current)) === settings(seen)) return current;
    throw new Problem(409, "revision_conflict", "the site's settings have changed");
  }

  return useWrite(url && !base?.conflicts ? JSON.stringify([url, base?.value, body]) : "", {
    preview: (overrides) => dryRun(overrides, version).finally(base?.check),
    write: async (preview, overrides) => {
      // The node checks neither a forced write nor a deletion against the fleet's other sites.
      const dependsOnFleet = overrides.force || !isPatch;
      const expect_revision = dependsOnFleet ? preview.change?.revision : undefined;
      await base?.check();
      const expected = base || dependsOnFleet ? version : await previewedVersion(preview);
      const result = await send<SiteChanged>(method, address(overrides, false, expected), { ...body, message, expect_revision });
      followWrite(result.tenant, result.fleet, result.change, form);
      const passwords = result.passwords ?? (body.basic_auth_user ? lostPasswords(preview) : undefined);
      return { passwords, notices: result.change?.notices };
    },
    done: ({ passwords }) => done(passwords),
    missed: ({ passwords }) => passwords && missedPasswords(passwords),
  });
}

/** The summary of a write. of is absent until its preview has arrived. */
export function Effect({ of, message, decision }: { of?: SiteChanged; message?: string; decision?: ComponentChildren }) {
  const { change, actions, notices = [], fleet, fleet_created } = of ?? {};
  const lead = <>{fleet_created && <p>This creates the fleet <b>{fleet}</b>.</p>}{change && <Reach of={change} />}</>;
  // A new user changes only a secret, so the actions are the whole difference.
  const hasOnlyActions = !!actions?.length && !allChanges(change ?? {}).length;
  const changed = hasOnlyActions ? undefined : change?.changed;
  return (
    <ChangeSummary lead={lead} origins={of && draftOrigins(message)} preview={{ ...change, changed, notices: [...notices, ...change?.notices ?? []] }} decision={decision}>
      {actions?.map((text) => <p class="detail"><Advice text={text} /></p>)}
    </ChangeSummary>
  );
}
