// Reads of revisions that ask for more than an older node can give.
import { get, Problem } from "../client/api";
import type { Diff, RevisionList } from "../wire";
import { type Origins, revisionOrigins } from "./origins";
import type { Preview } from "./summary";

/** Reads a URL with one more switch, or without it if the node does not know it. */
async function getWith<T>(url: string, name: string, signal?: AbortSignal): Promise<{ body: T; supported: boolean }> {
  try {
    return { body: await get<T>(`${url}&${name}=true`, signal), supported: true };
  } catch (error) {
    const isUnknown = error instanceof Problem && error.errors.some((e) => e.path === `query.${name}`);
    if (!isUnknown) throw error;
    return { body: await get<T>(url, signal), supported: false };
  }
}

export async function readRevisions(url: string, signal?: AbortSignal): Promise<RevisionList> {
  return (await getWith<RevisionList>(url, "outcomes", signal)).body;
}

/** The difference between two revisions, and the revisions that have made it. */
export interface Comparison {
  preview: Diff & Preview;
  origins: Origins;
}

export function comparisonUrl(fleetUrl: string, from: number, to: number): string {
  return `${fleetUrl}/revisions/${to}/diff?content=true&from=${from}`;
}

/** Reads a URL from comparisonUrl. */
export async function readComparison(url: string, signal?: AbortSignal): Promise<Comparison> {
  const { body: diff, supported } = await getWith<Diff>(url, "impact", signal);
  const fleetUrl = url.slice(0, url.lastIndexOf("/revisions/"));
  const origins = await revisionOrigins(fleetUrl, Math.min(diff.from, diff.to) + 1, Math.max(diff.from, diff.to));
  return { preview: { ...diff, sitesUnknown: !supported }, origins };
}
