// Who made a change, when and why.
import { get, me, Problem } from "../client/api";
import { Ago, count, withoutOverrides } from "../components/parts";
import type { Revision } from "../wire";

export interface Origin {
  /** Such as "Revision 4". */
  title: string;
  by?: string;
  /** Absent for a change that is not applied yet. */
  at?: string;
  /** Absent for endpoints and secrets, which have no messages. */
  message?: string;
}

/** The newest of the changes that a decision is about. `earlier` counts the revisions that are left out. */
export interface Origins {
  items: Origin[];
  earlier?: number;
}

const fewRevisions = 3;

/** Returns the origin of a change that the user is still writing. */
export function draftOrigins(message?: string): Origins {
  return { items: [{ title: "Your change", by: me.value?.subject, message: message || undefined }] };
}

/** Resolves to undefined if the object no longer exists. */
export function getIfKept<T>(url: string, signal?: AbortSignal): Promise<T | undefined> {
  return ifKept(get<T>(url, signal));
}

/** Like getIfKept, for any read. */
export function ifKept<T>(read: Promise<T>): Promise<T | undefined> {
  return read.catch((error) => {
    if (error instanceof Problem && (error.status === 404 || error.status === 410)) return undefined;
    throw error;
  });
}

/** Reads at most `most` of a fleet's revisions, from `last` down to `first`. */
export async function revisionOrigins(
  fleetUrl: string,
  first: number,
  last: number,
  most = fewRevisions,
): Promise<Origins> {
  const total = Math.max(0, last - first + 1);
  const numbers = Array.from({ length: Math.min(total, most) }, (_, i) => last - i);
  const revisions = await Promise.all(numbers.map((n) => getIfKept<Revision>(`${fleetUrl}/revisions/${n}`)));
  const items = revisions
    .filter((revision) => revision !== undefined)
    .map(({ revision, by, at, message }) => ({ title: `Revision ${revision}`, by, at, message }));
  return { items, earlier: total - items.length };
}

/** Reads the current version of endpoints or a secret, and the one that a rollback restores. */
export async function versionOrigins(url: string, restored: number): Promise<Origins> {
  type Version = { n?: number; by: string; at: string };
  const [current, history] = await Promise.all([getIfKept<Version>(url), get<{ items: Version[] }>(`${url}/history`)]);
  const past = history.items.find((version) => version.n === restored);
  const items: Origin[] = [];
  if (current) items.push({ title: "Current version", by: current.by, at: current.at });
  if (past) items.push({ title: `Version ${restored}`, by: past.by, at: past.at });
  return { items };
}

export function OriginList({ origins: { items, earlier = 0 } }: { origins: Origins }) {
  if (!items.length) return null;
  return (
    <ul class="origins" aria-label="Authors">
      {items.map(({ title, by, at, message }) => (
        <li key={title}>
          <p>
            <b>{title}</b>{" "}
            <small>
              {by && `by ${withoutOverrides(by)}, `}
              {at ? <Ago at={at} /> : "not applied yet"}
            </small>
          </p>
          {message && <p class="message">{withoutOverrides(message)}</p>}
          {message === "" && <p class="hint">No message</p>}
        </li>
      ))}
      {earlier > 0 && <li class="hint">and {count(earlier, "earlier revision")}</li>}
    </ul>
  );
}
