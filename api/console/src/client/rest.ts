// The URLs and errors of the REST API. Both api.ts and session.ts use them; pages import them from api.ts.
import type { FieldError, SiteReadiness } from "../wire";

/** A refusal of the API, or status 0 when no answer came. */
export class Problem extends Error {
  /** Set if it has ended a write that may have had its effect. */
  unconfirmed = false;

  constructor(readonly status: number, readonly code: string, detail: string, readonly errors: FieldError[] = [], readonly readiness?: SiteReadiness) {
    super(detail);
  }
}

/** Returns a path below /api/v1, its parts encoded. */
export function path(...parts: (string | number)[]): string {
  return "/api/v1/" + parts.map((p) => encodeURIComponent(p)).join("/");
}

/** Appends the parameters that are not empty. */
export function query(base: string, parameters: Record<string, string | number | boolean | undefined>): string {
  const q = new URLSearchParams();
  for (const [name, value] of Object.entries(parameters)) if (value) q.set(name, String(value));
  return q.size ? `${base}?${q}` : base;
}
