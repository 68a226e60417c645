// Requests to the REST API of the node that has served the page.
import { signal } from "@preact/signals";
import { Problem } from "./rest";
import { hasUnsaved } from "./unsaved";
import { awaitOtherToken, bearer, locked, rejected, token, viaEcpctl } from "../session/session";
import type { Whoami } from "../wire";

export { path, Problem, query } from "./rest";

/** Whether the node has answered the last request. */
export const reachable = signal(true);

/** Why `ecpctl console` could not forward the last request, or "". */
export const relayFailure = signal("");

/** Whether the node has marked its last response as possibly out of date. */
export const stale = signal(false);

/** Whether a health check has failed without any response since it began. A hung node fails no other request. */
export const silent = signal(false);

const healthTimeoutMs = 8000;
let responses = 0;

function noteResponse(response: Response) {
  responses++;
  silent.value = false;
  stale.value = response.headers.has("Ecp-Stale");
}

/** Updates `stale` and `silent`, also on an idle page, which reads nothing while the node sends it no events. */
export async function checkHealth() {
  if (document.hidden) return;
  const headers = viaEcpctl ? { Authorization: "Bearer " + token.value } : undefined;
  const before = responses;
  try {
    noteResponse(await fetch("/health", { cache: "no-store", headers, signal: AbortSignal.timeout(healthTimeoutMs) }));
  } catch {
    if (responses === before) silent.value = true;
  }
}

/** Who uses the page. */
export const me = signal<Whoami | undefined>(undefined);

/**
 * Reports whether the user has at least a role for a fleet. The fleet "" is the whole tenant, and no fleet means any of them.
 * The API decides; this only hides controls.
 */
export function hasRole(role: "operator" | "admin", tenant: string, fleet?: string): boolean {
  return !!me.value?.grants.some((g) => (g.role === role || g.role === "admin") && (!g.tenant || g.tenant === tenant)
    && (!g.fleet || fleet === undefined || g.fleet === fleet));
}

/** Returns the fleets of a tenant to which the user is limited, or none if the user sees the whole tenant. */
export function ownFleets(tenant: string): string[] {
  const fleets = me.value?.grants.filter((g) => !g.tenant || g.tenant === tenant).map((g) => g.fleet ?? "") ?? [];
  return fleets.includes("") ? [] : [...new Set(fleets)];
}

/** Reports whether the user may change a fleet, or without one the whole tenant. */
export function mayChange(tenant: string, fleet = ""): boolean { return hasRole("operator", tenant, fleet); }

// The newest log index that the page has seen. Behind a load balancer another node may answer the next
// request; it then waits until it has got as far.
let seen = 0;

export function saw(index: number) { seen = Math.max(seen, index); }

/** After a restore, indexes begin anew. */
export function forget() { seen = 0; }

export function get<T>(url: string, signal?: AbortSignal): Promise<T> {
  return request(seen ? url + (url.includes("?") ? "&" : "?") + "min_index=" + seen : url, { signal });
}

/** A page of a list. */
export interface List<T> { items: T[]; next?: string }

/** The rows of the longest list that a page reads as a whole. */
const mostRows = 20_000;

/** Returns a function that reads a list page by page, and keeps of each item what row returns. */
export function collect<Item, Row>(row: (item: Item) => Row) {
  return async (url: string, signal?: AbortSignal): Promise<List<Row>> => {
    const items: Row[] = [];
    for (let next = ""; ;) {
      const page: List<Item> = await get(next ? url + "&cursor=" + encodeURIComponent(next) : url, signal);
      items.push(...page.items.map(row));
      next = page.next ?? "";
      if (!next || items.length >= mostRows) return { items, next };
    }
  };
}

/** Codes of refusals that end by themselves; "" is that of a proxy in between. */
const passing = ["", "unreachable", "no_leader", "not_leader", "unavailable", "timeout", "internal"];

/** Reports whether a request has failed without a verdict: it may have had its effect, or may succeed later. */
export function isTransient(error: unknown): boolean {
  if (!(error instanceof Problem)) return false;
  const isClientError = error.status >= 400 && error.status < 500;
  return !isClientError && passing.includes(error.code);
}

/** Sends a write. It is repeated under one Idempotency-Key until its outcome is known, so it applies once. */
export async function send<T>(method: string, url: string, body?: unknown): Promise<T> {
  const headers: Record<string, string> = { "Idempotency-Key": randomKey(), "Ecp-Findings": "true", "Ecp-Review": "true" };
  if (body !== undefined) headers["Content-Type"] = typeof body === "string" ? "application/yaml" : "application/json";
  const init = { method, headers, body: typeof body === "string" ? body : JSON.stringify(body) };
  for (let attempt = 1; ; attempt++) {
    try {
      return await request<T>(url, init);
    } catch (e) {
      if (!(e instanceof Problem)) throw e;
      const isDryRun = /[?&]dry_run=true/.test(url);
      e.unconfirmed = !isDryRun && (isTransient(e) || e.code === "outcome_unknown");
      if (attempt === 10 || !isTransient(e)) throw e;
      await new Promise((resolve) => setTimeout(resolve, 1000));
    }
  }
}

async function request<T>(url: string, init: RequestInit): Promise<T> {
  const headers = new Headers(init.headers);
  const used = await bearer();
  if (used) headers.set("Authorization", "Bearer " + used);
  let answer: Response, text: string;
  try {
    answer = await fetch(url, { ...init, headers });
    text = await answer.text();
  } catch {
    if (!init.signal?.aborted) reachable.value = false;
    throw new Problem(0, "unreachable", viaEcpctl ? "ecpctl console is not responding." : "The node is not responding.");
  }
  reachable.value = true;
  noteResponse(answer);
  let body: any;
  try { body = JSON.parse(text); } catch { /* a proxy in between has answered */ }
  relayFailure.value = body?.code === "unreachable" ? body.detail : "";
  if (answer.ok) {
    if (init.method) saw(Number(answer.headers.get("Ecp-Index")));
    return body;
  }
  const problem = new Problem(answer.status, body?.code ?? "", body?.detail || body?.title || `${answer.status} ${answer.statusText}`, body?.errors, body?.readiness);
  if (answer.status === 401 && rejected(used, problem.message)) return request(url, init);
  if (answer.status === 401 && used && !viaEcpctl && hasUnsaved()) { // the sign-in page would replace the form
    await awaitOtherToken(used, problem.message);
    return request(url, init);
  }
  if (answer.status === 401) locked.value = problem.message;
  throw problem;
}

// randomUUID exists only where the page came over HTTPS.
function randomKey(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), (b) => b.toString(16).padStart(2, "0")).join("");
}
