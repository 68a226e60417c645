// The texts of the site form, and the patch that they stand for. A patch has only the fields that were changed,
// so edits to the site's documents survive, and so does any option that the form does not show.
import { isSame } from "../components/compare";
import { filledResponses, parseResponses, showResponses } from "./responses";
import { toYAML } from "../components/yaml";
import type { SitePatch, SiteSpec } from "../wire";

/** Converts between a value of the API and the text of its control. An empty text is parsed as null, which resets the field. */
interface Format { show: (value: any) => string; parse: (text: string) => unknown }

const orNull = (items: string[]) => (items.length ? items : null);

const text: Format = { show: (value = "") => value, parse: (typed) => typed.trim() || null };
const port: Format = { show: (value = "") => String(value), parse: (typed) => (typed.trim() ? Number(typed) : null) };
const flag: Format = { show: (on) => (on ? "yes" : ""), parse: (typed) => !!typed || null };
/** A file keeps its white space. */
const file: Format = { show: text.show, parse: (typed) => (typed.trim() ? typed : null) };
/** Words cannot contain commas or spaces; lines can. */
const words: Format = { show: (items = []) => items.join(", "), parse: (typed) => orNull(typed.split(/[\s,]+/).filter(Boolean)) };
const lines: Format = { show: (items = []) => items.join("\n"), parse: (typed) => orNull(typed.split("\n").map((line) => line.trim()).filter(Boolean)) };
const responses: Format = { show: showResponses, parse: (typed) => orNull(filledResponses(typed)) };

/** The fields that do not depend on another choice in the form. */
const independent = {
  gateway: text, bind: text, access_log: words, trusted_proxies: words,
  split: text, path: lines, strip: lines, respond: responses, maintenance: file,
  header: lines, request_header: lines, proxy_headers: { ...text, show: (mode = "set") => mode },
  allow: words, public: lines,
  rate_limit: text, max_body: text, idle_timeout: text, upgrade: words, health_check: text, sticky: flag, sticky_target: flag, compress: flag,
  prefer: text,
};

const formats = {
  ...independent,
  targets: words, service: text, redirect: text, alias: words, http_port: port, https_port: port, backend_ca: file, backend_insecure: flag,
  basic_auth_user: words, hide_credentials: flag, oidc_issuer: text, oidc_client_id: text, oidc_allow: lines,
  auth_url: text, auth_signin: text, forward_auth: text, forward_auth_header: words,
} satisfies { [name in keyof SiteSpec]: Format };

type Stored = keyof typeof formats;

/** Returns the texts of the form. Their names are the paths of the API's errors. */
export function draftOf(host: string, fleet: string, spec?: SiteSpec) {
  const texts = Object.entries(formats).map(([name, format]) => [name, format.show(spec?.[name as Stored])]);
  const logins = [spec?.basic_auth_user && "users", spec?.oidc_issuer && "oidc", spec?.auth_url && "auth_url", spec?.forward_auth && "forward_auth"];
  return {
    ...Object.fromEntries(texts) as Record<Stored, string>,
    host, fleet, "backend": (spec?.redirect ? "redirect" : spec?.service ? "service" : "targets") as string,
    "tls.mode": (spec ? spec.tls?.mode ?? "" : "auto") as string,
    "tls.secret": spec?.tls?.mode === "secret" && spec.tls.secret || "", "tls.issuer": spec?.tls?.issuer ?? "",
    "login": logins.filter(Boolean).join("+"),
    // These cannot be read back.
    "accept_terms": "", "email": "", "basic_auth": "", "oidc_client_secret": "",
    "authorization_endpoint": "", "token_endpoint": "", "jwks_uri": "", "end_session_endpoint": "", "no_groups_scope": "",
  };
}

export type Draft = ReturnType<typeof draftOf>;

const secrets = ["basic_auth", "oidc_client_secret"];

/** Lists the filled fields for a comparison, without the values of secrets. */
export function describeDraft(draft: Draft): string {
  const filled = Object.entries(draft).filter(([, value]) => value);
  return toYAML(Object.fromEntries(filled.map(([name, value]) => [name, secrets.includes(name) ? "hidden" : value])));
}

/** The fields that count only while a choice in the form has one of some values. */
const dependents: { choice: keyof Draft; values: string[]; fields: (keyof Draft)[] }[] = [
  { choice: "backend", values: ["targets"], fields: ["targets"] },
  { choice: "backend", values: ["service"], fields: ["service"] },
  { choice: "backend", values: ["redirect"], fields: ["redirect"] },
  { choice: "tls.mode", values: ["secret"], fields: ["tls.secret"] },
  { choice: "tls.mode", values: ["auto"], fields: ["tls.issuer"] },
  { choice: "tls.mode", values: ["", "auto", "secret"], fields: ["https_port"] },
  { choice: "login", values: ["users"], fields: ["basic_auth_user"] },
  { choice: "login", values: ["users", "file"], fields: ["hide_credentials"] },
  { choice: "login", values: ["auth_url"], fields: ["auth_url", "auth_signin"] },
  { choice: "login", values: ["forward_auth"], fields: ["forward_auth"] },
  { choice: "login", values: ["auth_url", "forward_auth"], fields: ["forward_auth_header"] },
  {
    choice: "login", values: ["oidc"], fields: [
      "oidc_issuer", "oidc_client_id", "oidc_client_secret", "oidc_allow",
      "authorization_endpoint", "token_endpoint", "jwks_uri", "end_session_endpoint", "no_groups_scope",
    ],
  },
];

/** Applies the edits that lead from stored to draft to a newer version of the site. */
export function mergeDraft(draft: Draft, stored: Draft, newer: Draft): Draft {
  const isEdited = (name: keyof Draft) => draft[name] !== stored[name];
  const counts = (of: Draft, { choice, values }: typeof dependents[number]) => of[choice].split("+").some((v) => values.includes(v));
  const merged = { ...newer };
  const keep = (names: (keyof Draft)[]) => names.forEach((name) => { merged[name] = draft[name]; });
  keep((Object.keys(draft) as (keyof Draft)[]).filter(isEdited));
  // An edited field keeps the choice that makes it count.
  const edited = dependents.filter((group) => counts(draft, group) && group.fields.some(isEdited));
  keep(edited.filter((group) => !counts(merged, group)).map((group) => group.choice));
  // The newer version has no values for a choice that it has dropped.
  keep(dependents.filter((group) => counts(merged, group) && !counts(newer, group)).flatMap((group) => group.fields));
  return merged;
}

const defaults: Partial<Draft> = { http_port: "80", https_port: "443", proxy_headers: "set" };

/** Reports whether a field has a value other than its default. */
export function isFilled(draft: Draft, name: keyof Draft): boolean { return !!draft[name] && draft[name] !== defaults[name]; }

/** Reports whether the site has :PORT in place of a hostname. Such a site has no aliases, HTTPS or other ports. */
export function isPortOnly(draft: Draft): boolean { return draft.host.trim().startsWith(":"); }

/** A fixed response for / replaces the backend. */
export function hasBackend(draft: Draft): boolean {
  return !!draft[draft.backend as Stored].trim() || parseResponses(draft.respond).some((r) => r.path.trim() === "/");
}

/** Reports whether the site has https:// targets, or settings for them. */
export function hasBackendTLS(draft: Draft, stored: Draft): boolean {
  return /https:\/\//i.test(draft.targets + draft.path + draft.split) || !!stored.backend_ca || !!stored.backend_insecure;
}

/** Reports whether the login includes one of the methods. ecpctl can give a site several, which the choice joins with "+". */
export function uses(draft: Draft, ...methods: string[]): boolean { return draft.login.split("+").some((method) => methods.includes(method)); }

/** Returns those of the named fields whose values differ from the stored ones. */
function changed(draft: Draft, stored: Draft, ...names: Stored[]): SitePatch {
  const value = (of: Draft, name: Stored) => formats[name].parse(of[name]);
  const differs = (name: Stored) => !isSame(value(draft, name), value(stored, name));
  return Object.fromEntries(names.filter(differs).map((name) => [name, value(draft, name)]));
}

export function patchOf(draft: Draft, stored: Draft, isNew: boolean): SitePatch {
  const options = changed(draft, stored, draft.backend as Stored, ...Object.keys(independent) as Stored[]);
  return {
    ...options,
    // A reset would also remove an edited response, which the form cannot show.
    ...(options.respond === null && { respond: parseResponses(stored.respond).map((r) => "-" + r.path) }),
    // Unless it is sent, a stripped prefix would silently disappear with its path.
    ...("path" in options && draft.strip.trim() && { strip: lines.parse(draft.strip) as string[] }),
    ...(!isPortOnly(draft) && { ...changed(draft, stored, "alias", "http_port"), ...tlsPatch(draft, stored, isNew) }),
    ...(hasBackendTLS(draft, stored) && changed(draft, stored, "backend_ca", "backend_insecure")),
    ...loginPatch(draft, stored),
  };
}

function tlsPatch(draft: Draft, stored: Draft, isNew: boolean): SitePatch {
  const tlsOf = (of: Draft) => {
    const mode = of["tls.mode"] as "auto" | "secret" | "none";
    return mode === "secret" ? { mode, secret: of["tls.secret"].trim() } : { mode, issuer: mode === "auto" && of["tls.issuer"] || undefined };
  };
  const tls = tlsOf(draft), differs = isNew || !isSame(tls, tlsOf(stored));
  return {
    ...(differs && { tls }),
    ...(tls.mode === "auto" && draft.accept_terms && { accept_terms: true, email: draft.email.trim() || undefined }),
    ...(tls.mode !== "none" && changed(draft, stored, "https_port")),
  };
}

/** Only another choice removes a login. An empty field is sent as it is, and the API refuses it. */
function loginPatch(draft: Draft, stored: Draft): SitePatch {
  const ends = (method: string) => uses(stored, method) && !uses(draft, method);
  const required = (method: string, name: keyof Draft) => (!uses(stored, method) || draft[name].trim() !== stored[name] ? draft[name].trim() : undefined);
  const endpoints = {
    authorization_endpoint: draft.authorization_endpoint.trim(), token_endpoint: draft.token_endpoint.trim(), jwks_uri: draft.jwks_uri.trim() || undefined,
    end_session_endpoint: draft.end_session_endpoint.trim() || undefined, no_groups_scope: !!draft.no_groups_scope || undefined,
  };
  return {
    ...(ends("users") && { basic_auth: null }),
    ...(ends("oidc") && { oidc_issuer: null }),
    ...(ends("auth_url") && { auth_url: null }),
    ...(ends("forward_auth") && { forward_auth: null }),
    ...(uses(draft, "users") && { basic_auth_user: required("users", "basic_auth_user")?.split(/[\s,]+/).filter(Boolean) }),
    ...(uses(draft, "file") && { basic_auth: draft.basic_auth }),
    ...(uses(draft, "users", "file") && changed(draft, stored, "hide_credentials")),
    ...(uses(draft, "oidc") && {
      oidc_issuer: required("oidc", "oidc_issuer"), oidc_client_id: required("oidc", "oidc_client_id"), oidc_client_secret: required("oidc", "oidc_client_secret"),
      oidc_providers: Object.values(endpoints).some(Boolean) ? { [draft.oidc_issuer.trim()]: endpoints } : undefined,
      ...accountsPatch(draft, stored),
    }),
    ...(uses(draft, "auth_url") && { auth_url: required("auth_url", "auth_url"), ...changed(draft, stored, "auth_signin") }),
    ...(uses(draft, "forward_auth") && { forward_auth: required("forward_auth", "forward_auth") }),
    ...(uses(draft, "auth_url", "forward_auth") && changed(draft, stored, "forward_auth_header")),
  };
}

/** Only * admits every account: an emptied list is sent as it is, and another issuer needs the list again. */
function accountsPatch(draft: Draft, stored: Draft): SitePatch {
  const accounts = lines.parse(draft.oidc_allow) as string[] | null;
  if (!accounts) return stored.oidc_allow ? { oidc_allow: [] } : {};
  return draft.oidc_issuer.trim() === stored.oidc_issuer ? changed(draft, stored, "oidc_allow") : { oidc_allow: accounts };
}
