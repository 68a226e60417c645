// Single sign-on: signing in with the identity provider, and keeping the token fresh. The node makes
// all requests to the provider, but stores nothing; the session lives in the tab that signed in.
// That tab alone has the refresh token, and lends its bearer token to other tabs that ask.
import { signal } from "@preact/signals";
import { path, Problem } from "../client/rest";

export interface Settings { issuer?: string; reachable?: boolean }
interface Tokens { token?: string; expires_in?: number; refresh_token?: string; reason?: string; warning?: string; logout_url?: string }
/** `id` and `lastSignOut` stay the same across refreshes. */
interface Session {
  id: string; issuer: string; token: string; expires: number; refreshAt: number; warning?: string; logoutURL?: string; lastSignOut?: string;
}
/** A message to the other tabs. `wanted` is the ID of a session, or "" for any. */
interface Message { wanted?: string; session?: Session; signOut?: true }
/** A sign-in in progress. `page` is the address to return to. */
interface Attempt { issuer: string; url: string; state: string; verifier: string; page: string }

const callback = "/login/callback";
const sessionKey = "ecp-session", attemptKey = "ecp-attempt", refreshKey = "ecp-refresh-token";
/** In localStorage: the issuer, from a sign-in until the sign-out. New tabs then sign in automatically. */
const issuerKey = "ecp-issuer";
/** In localStorage: the time of the last sign-out, for tabs that were away and missed its message. */
const signOutKey = "ecp-signed-out";
const tabs = new BroadcastChannel("ecp-tabs");

const storedToken = "ecp-token";

/** The token with which the user signed in, "" for none. It lasts as long as the tab. Requests use `bearer`. */
export const token = signal(sessionStorage.getItem(storedToken) ?? "");

/** Set by the script that `ecpctl console` adds to the page: where localStorage has the token for that program. */
const ecpctlKey = document.documentElement.dataset.ecpctlKey;

/** Whether `ecpctl console` serves the page. It has the user's credentials, so there is no signing in or out. */
export const viaEcpctl = !!ecpctlKey;

// After a restart of ecpctl on the same port, opening its new URL revives the older tabs.
addEventListener("storage", ({ key, newValue }) => { if (key === ecpctlKey && newValue) useToken(newValue); });

/** Why the API wants a token, or another one; "" while it is content. */
export const locked = signal("");

/** Why the session cannot continue, or "". Requests wait until the user has signed in again. */
export const expired = signal("");

/** Why the last sign-in failed, or "". */
export const failure = signal("");

/** After a sign-out, the page that also ends the session at the identity provider, or "". */
export const logoutURL = signal("");

/** Changes whenever the session gets another token, which may have other roles. */
export const sessionToken = signal("");

let session = read<Session>(sessionKey);
let refreshToken = "";
let lastRejection = 0;
let renewing: Promise<void> | undefined;

// A duplicated tab gets a copy of sessionStorage, and providers end a session whose refresh token
// is used twice. The refresh token is therefore in storage only while the page reloads.
function takeRefreshToken() {
  refreshToken = sessionStorage.getItem(refreshKey) ?? refreshToken;
  sessionStorage.removeItem(refreshKey);
}
takeRefreshToken();
addEventListener("pageshow", () => {
  takeRefreshToken();
  endIfSignedOut();
});
addEventListener("pagehide", () => { if (refreshToken) sessionStorage.setItem(refreshKey, refreshToken); });

function read<T>(key: string): T | undefined {
  return JSON.parse(sessionStorage.getItem(key) ?? "null") ?? undefined;
}

function save(next?: Session) {
  session = next;
  sessionToken.value = next?.token ?? "";
  sessionStorage.setItem(sessionKey, JSON.stringify(next ?? null));
}

function useToken(text: string) {
  sessionStorage.setItem(storedToken, text);
  token.value = text;
  locked.value = "";
}

/** Says why the token may lack the user's groups or verified email address. */
export function warning(): string | undefined { return session?.warning; }

function lastSignOut() { return localStorage.getItem(signOutKey) ?? undefined; }

function endIfSignedOut() { if (session && session.lastSignOut !== lastSignOut()) end(); }

function tell(message: Message) { tabs.postMessage(message); }

/** Receives the session that another tab lends to this new one. */
let lent: ((offered?: Session) => void) | undefined;

tabs.onmessage = async ({ data: { wanted, session: offered, signOut } }: MessageEvent<Message>) => {
  if (signOut && session) end();
  if (offered && Date.now() < offered.expires) {
    if (offered.id === session?.id && offered.token !== session.token && !refreshToken) save(offered);
    lent?.(offered);
  }
  if (session && refreshToken && (wanted === "" || wanted === session.id)) {
    await bearer();
    tell({ session });
  }
};

/** Returns the token for a request, once there is a valid one. */
export async function bearer(): Promise<string> {
  if (session && Date.now() >= session.refreshAt) renewing ??= renew().finally(() => { renewing = undefined; });
  if (session && Date.now() >= session.expires) await renewing;
  return session?.token ?? token.value;
}

/** Handles a 401 for a token. Returns true if the request should be repeated. */
export function rejected(used: string, reason: string): boolean {
  if (session?.token === used && session.expires) {
    // A refresh helps after the provider has replaced its keys, but not if new tokens fail too.
    if (Date.now() - lastRejection < 10_000) expired.value = reason;
    lastRejection = Date.now();
    session.expires = session.refreshAt = 0;
  }
  return !!session || used !== token.value;
}

/** Asks the user to sign in again above the current page, and resolves once the token has been replaced. */
export async function awaitOtherToken(used: string, reason: string) {
  expired.value = `Your token was refused: ${reason}.`;
  while (expired.value && token.value === used) await sleep(200);
}

/** Resolves when the session has a valid token or has ended. */
async function renew() {
  let pause = 5000, retryAt = expired.value ? Date.now() + 10_000 : 0;
  while (session && Date.now() >= session.refreshAt) {
    if (Date.now() >= retryAt) {
      const mine: Session = session, problem = await refresh(mine);
      if (session !== mine) continue;
      retryAt = Date.now() + pause;
      pause = Math.min(2 * pause, 60_000);
      if (Date.now() < mine.expires) return save({ ...mine, refreshAt: Math.min(retryAt, mine.expires) });
      expired.value = problem;
    }
    await sleep(200);
  }
  expired.value = "";
}

/** Replaces the session, or returns why that failed. */
async function refresh(mine: Session): Promise<string> {
  if (!refreshToken) {
    tell({ wanted: mine.id });
    for (let i = 0; i < 10 && session === mine; i++) await sleep(200);
    return "Your session has expired.";
  }
  try {
    const tokens = await post<Tokens>(path("login", "token"), { issuer: mine.issuer, refresh_token: refreshToken });
    if (session !== mine) return ""; // the user has signed out or in meanwhile
    refreshToken = tokens.refresh_token ?? refreshToken;
    if (tokens.token) {
      save(sessionOf(mine, tokens));
      tell({ session });
    }
    return `Your session has expired: ${tokens.reason}.`;
  } catch (e) {
    if (e instanceof Problem && e.code === "login_failed" && session === mine) refreshToken = "";
    return `Your session cannot be renewed: ${(e as Error).message}.`;
  }
}

function sessionOf(old: Pick<Session, "id" | "issuer" | "logoutURL" | "lastSignOut">, tokens: Tokens): Session {
  const life = Math.max(tokens.expires_in ?? 0, 1) * 1000, expires = Date.now() + life;
  return {
    id: old.id, issuer: old.issuer, lastSignOut: old.lastSignOut, token: tokens.token!, expires, refreshAt: expires - Math.min(60_000, life / 4),
    // The URL may contain an ID token, so keep the one that expires first.
    warning: tokens.warning, logoutURL: old.logoutURL ?? (isWebURL(tokens.logout_url) ? tokens.logout_url : undefined),
  };
}

function isWebURL(url = "") { return /^https?:\/\//i.test(url); }

function sleep(milliseconds: number) { return new Promise<undefined>((resolve) => setTimeout(resolve, milliseconds)); }

async function start(issuer: string): Promise<Attempt> {
  const started = await post<Attempt>(path("login", "start"), { redirect_uri: location.origin + callback });
  if (!isWebURL(started.url)) throw new Error("the sign-in page is not an http or https URL");
  return { ...started, issuer, page: location.hash };
}

async function finish(attempt: Attempt, result: URLSearchParams) {
  if (!result.has("code")) {
    throw new Error("the identity provider rejected the request: " + (result.get("error_description") || result.get("error")));
  }
  const tokens = await post<Tokens>(path("login", "token"), {
    issuer: attempt.issuer, code: result.get("code"), verifier: attempt.verifier, redirect_uri: location.origin + callback,
  });
  refreshToken = tokens.refresh_token ?? "";
  save(sessionOf({ id: attempt.state, issuer: attempt.issuer, lastSignOut: lastSignOut() }, tokens));
  localStorage.setItem(issuerKey, attempt.issuer);
  failure.value = expired.value = "";
  useToken(tokens.token!);
}

function fail(e: unknown) { failure.value = `Sign-in failed: ${(e as Error).message}.`; }

/** Reports a failure, and keeps new tabs from repeating it unless it is an outage. */
function giveUp(e: unknown) {
  if (!(e instanceof Problem) || e.code.startsWith("login_")) localStorage.removeItem(issuerKey);
  fail(e);
}

function leaveFor(attempt: Attempt) {
  sessionStorage.setItem(attemptKey, JSON.stringify(attempt));
  location.assign(attempt.url);
}

/** Signs a new tab in without a click. An attempt that did not return stops this, so Back works. */
async function signInNewTab() {
  const issuer = localStorage.getItem(issuerKey);
  if (issuer && session && !refreshToken && Date.now() >= session.expires) switchToken(""); // a fresh page has nothing to lose
  if (!issuer || token.value || read(attemptKey)) return;
  const attempt = await start(issuer);
  // A session of its own is best, because it outlives the other tabs. But if the provider would ask
  // for consent again, borrow one.
  if (new URL(attempt.url).searchParams.has("prompt")) {
    tell({ wanted: "" });
    const offered = await Promise.race([new Promise<Session | undefined>((resolve) => { lent = resolve; }), sleep(1500)]);
    if (offered) {
      save(offered);
      return useToken(offered.token);
    }
  }
  leaveFor(attempt);
}

/** Leaves the page for the identity provider, which redirects back to it. */
export async function signIn(issuer: string) {
  failure.value = "";
  await start(issuer).then(leaveFor).catch(fail);
}

/** Signs in through a second window, so that this page keeps its unsaved changes. */
export async function signInBeside(issuer: string) {
  failure.value = "";
  sessionStorage.removeItem(attemptKey);
  const popup = open("", "_blank", "popup,width=520,height=720"); // allowed only directly after the click
  try {
    if (!popup) throw new Error("the browser blocked the sign-in window; allow pop-ups for this site");
    popup.opener = null;
    const attempt = await start(issuer);
    // Providers may isolate their pages from the opener, so the result comes over a channel.
    const channel = new BroadcastChannel("ecp-login-" + attempt.state);
    channel.onmessage = ({ data }) => {
      channel.postMessage("received");
      channel.close();
      finish(attempt, new URLSearchParams(data)).catch(fail);
    };
    popup.location.href = attempt.url;
  } catch (e) {
    popup?.close();
    fail(e);
  }
}

/** Completes a sign-in if the identity provider has redirected here, or starts one in a new tab. Call it before rendering. */
export async function resume() {
  if (viaEcpctl) return;
  endIfSignedOut();
  if (location.pathname !== callback) return signInNewTab().catch(giveUp);
  const result = new URLSearchParams(location.search), attempt = read<Attempt>(attemptKey);
  sessionStorage.removeItem(attemptKey);
  history.replaceState(null, "", "/" + (attempt?.page ?? ""));
  dispatchEvent(new HashChangeEvent("hashchange"));
  if (attempt && attempt.state === result.get("state")) return finish(attempt, result).catch(giveUp);
  const channel = new BroadcastChannel("ecp-login-" + result.get("state"));
  channel.onmessage = () => close();
  channel.postMessage(result.toString());
  await sleep(1000);
  fail(new Error("it was not started in this tab; try again"));
}

/** Signs out. After single sign-on, this applies to every tab. */
export function signOut() {
  if (session) {
    localStorage.removeItem(issuerKey);
    localStorage.setItem(signOutKey, String(Date.now()));
    tell({ signOut: true });
  }
  end();
}

function end() {
  logoutURL.value = session?.logoutURL ?? "";
  switchToken("");
}

/** Ends this tab's session, if any, and continues with a token, or with none if `text` is empty. */
export function switchToken(text: string) {
  if (session && refreshToken) {
    post(path("logout"), { issuer: session.issuer, refresh_token: refreshToken }).catch(() => {}); // it is forgotten anyway
  }
  refreshToken = failure.value = expired.value = "";
  save();
  useToken(text);
}

async function post<T>(url: string, body: unknown): Promise<T> {
  const init = { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body), keepalive: true };
  const response = await fetch(url, init).catch(() => { throw new Problem(0, "unreachable", "the node is not responding"); });
  const json = await response.json().catch(() => undefined);
  if (response.ok && json) return json;
  throw new Problem(response.status, json?.code ?? "", json?.detail ?? `${response.status} ${response.statusText}`);
}
