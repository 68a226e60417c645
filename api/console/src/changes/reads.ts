// Reads the difference between two revisions.
import { get } from "../client/api";
import type { Diff } from "../wire";
import { type Origins, revisionOrigins } from "./origins";
import type { Preview } from "./summary";

/** The difference between two revisions, and the revisions that have made it. */
export interface Comparison {
  preview: Diff & Preview;
  origins: Origins;
}

export function comparisonUrl(fleetUrl: string, from: number, to: number): string {
  return `${fleetUrl}/revisions/${to}/diff?content=true&impact=true&from=${from}`;
}

/** Each read of this URL makes a proxy probe the new backends, so it must not be polled. */
export function probeUrl(fleetUrl: string, from: number, to: number): string {
  return `${fleetUrl}/revisions/${to}/diff?probe=report&from=${from}`;
}

/** Adds the findings from a probeUrl to a preview. They come first, so that they are never folded. */
export function withProbe(preview: Preview, probe?: Diff): Preview {
  const warnings = [...(probe?.warnings ?? []), ...(preview.warnings ?? [])];
  const notices = [...(probe?.notices ?? []), ...(preview.notices ?? [])];
  return { ...preview, warnings, notices };
}

/** Reads a URL from comparisonUrl. */
export async function readComparison(url: string, signal?: AbortSignal, mostOrigins?: number): Promise<Comparison> {
  const diff = await get<Diff>(url, signal);
  const fleetUrl = url.slice(0, url.lastIndexOf("/revisions/"));
  const first = Math.min(diff.from, diff.to) + 1;
  const origins = await revisionOrigins(fleetUrl, first, Math.max(diff.from, diff.to), mostOrigins);
  return { preview: diff, origins };
}
