// The part of the site form that becomes policies: the login, the allow list, limits and so on.
import type { ComponentChildren } from "preact";
import type { SitePatch, SiteSpec } from "./wire";

/** Returns the texts of the options. Credentials and endpoints cannot be read back, so they start empty. */
export function optionDraft(spec: SiteSpec = {}) {
  const flag = (on?: boolean): string => (on ? "yes" : ""), login: string = spec.oidc_issuer ? "oidc" : spec.basic_auth_user ? "users" : "";
  return {
    login, basic_auth_user: spec.basic_auth_user?.join(", ") ?? "", basic_auth: "",
    oidc_issuer: spec.oidc_issuer ?? "", oidc_client_id: spec.oidc_client_id ?? "", oidc_client_secret: "", oidc_allow: spec.oidc_allow?.join("\n") ?? "",
    authorization_endpoint: "", token_endpoint: "", jwks_uri: "", end_session_endpoint: "", no_groups_scope: "",
    allow: spec.allow?.join(", ") ?? "", forward_auth: spec.forward_auth ?? "", forward_auth_header: spec.forward_auth_header?.join(", ") ?? "",
    auth_url: spec.auth_url ?? "", auth_signin: spec.auth_signin ?? "",
    rate_limit: spec.rate_limit ?? "", health_check: spec.health_check ?? "", max_body: spec.max_body ?? "", sticky: flag(spec.sticky), compress: flag(spec.compress),
    hide_credentials: flag(spec.hide_credentials), sticky_target: flag(spec.sticky_target), path: spec.path?.join("\n") ?? "", public: spec.public?.join("\n") ?? "",
    backend_ca: spec.backend_ca?.trim() ?? "", backend_insecure: flag(spec.backend_insecure),
  };
}

type Draft = ReturnType<typeof optionDraft>;
type Name = keyof Draft;

const lines = (text: string) => text.split("\n").map((line) => line.trim()).filter(Boolean);
const hasPasswords = (draft: Draft) => draft.login === "users" || draft.login === "file";
const hasLogin = (draft: Draft) => !!(draft.login || draft.auth_url || draft.forward_auth);
const hasTLSTargets = (draft: { targets: string }) => /https:\/\//i.test(draft.targets);

/** Returns the options that differ from the stored ones. Only the choice "None" removes a login; the API refuses an empty one. */
export function optionPatch(draft: Draft & { targets: string }, stored: Draft): SitePatch {
  const text = (name: Name) => draft[name].trim(), differs = (name: Name) => text(name) !== stored[name], { login } = draft;
  const field = <T,>(name: Name, parse: (text: string) => T) => (!differs(name) ? undefined : text(name) ? parse(text(name)) : null);
  const required = (name: Name) => (differs(name) || differs("login") ? text(name) : undefined);
  const list = (text: string) => text.split(/[\s,]+/).filter(Boolean), users = required("basic_auth_user");
  const endpoints = {
    authorization_endpoint: text("authorization_endpoint"), token_endpoint: text("token_endpoint"),
    jwks_uri: text("jwks_uri") || undefined, end_session_endpoint: text("end_session_endpoint") || undefined, no_groups_scope: !!draft.no_groups_scope || undefined,
  };
  return {
    ...(stored.login === "users" && (login === "" || login === "oidc") && { basic_auth: null }),
    ...(stored.login === "oidc" && login !== "oidc" && { oidc_issuer: null }),
    ...(login === "users" && users !== undefined && { basic_auth_user: list(users) }),
    ...(login === "file" && { basic_auth: draft.basic_auth }),
    ...(login === "oidc" && {
      oidc_issuer: required("oidc_issuer"), oidc_client_id: required("oidc_client_id"), oidc_client_secret: required("oidc_client_secret"),
      oidc_allow: field("oidc_allow", lines),
      oidc_providers: Object.values(endpoints).some(Boolean) ? { [text("oidc_issuer")]: endpoints } : undefined,
    }),
    allow: field("allow", list), forward_auth: field("forward_auth", String),
    auth_url: field("auth_url", String), auth_signin: text("auth_url") ? field("auth_signin", String) : undefined,
    forward_auth_header: text("auth_url") || text("forward_auth") ? field("forward_auth_header", list) : undefined,
    rate_limit: field("rate_limit", String), health_check: field("health_check", String), max_body: field("max_body", String),
    hide_credentials: hasPasswords(draft) ? field("hide_credentials", Boolean) : undefined, path: field("path", lines), public: field("public", lines),
    sticky: field("sticky", Boolean), sticky_target: field("sticky_target", Boolean), compress: field("compress", Boolean),
    ...(hasTLSTargets(draft) && { backend_ca: field("backend_ca", String), backend_insecure: field("backend_insecure", Boolean) }),
  };
}

/** Draws the options with the form's controls. It is no component, because the form must know which errors the fields have taken. */
export function optionFields({ draft, stored, input, select, area, check }: {
  draft: Draft & { targets: string };
  stored: Draft;
  input: (name: Name, label: string, attributes: object, hint?: string) => ComponentChildren;
  select: (name: Name, label: string, choices: string[][]) => ComponentChildren;
  area: (name: Name, label: string, hint: string) => ComponentChildren;
  check: (name: Name, label: string, hint?: string) => ComponentChildren;
}) {
  const kept = { placeholder: stored.oidc_issuer && stored.oidc_issuer === draft.oidc_issuer ? "unchanged" : "" };
  return (
    <>
      {area("path", "Backends for paths (optional)", "One PREFIX=TARGET per line, such as /api=10.0.0.6:8080. The site's login and limits apply there too.")}
      {hasTLSTargets(draft) && area("backend_ca", "CA of the addresses (optional)", "PEM certificates. By default, proxies use their system's CAs.")}
      {hasTLSTargets(draft) && check("backend_insecure", "Do not verify the addresses' certificates")}
      <h2>Access</h2>
      {select("login", "Login", [["", "None"], ["users", "Generated passwords"], ["file", "Passwords from an htpasswd file"], ["oidc", "Single sign-on (OIDC)"]])}
      {draft.login === "users" && input("basic_auth_user", "Users", { placeholder: "ann, bob" }, "New users get a random password, which is shown once. Existing users keep theirs.")}
      {draft.login === "file" && area("basic_auth", "htpasswd file", "Create it with htpasswd, but not with bcrypt. It replaces all users.")}
      {hasPasswords(draft) && check("hide_credentials", "Hide the password from the backend", "For applications with their own login, such as Gitea.")}
      {draft.login === "oidc" && (
        <>
          {input("oidc_issuer", "Issuer URL", { placeholder: "https://accounts.example.com" }, "Copy the endpoints from its /.well-known/openid-configuration.")}
          <div class="fields">
            {input("oidc_client_id", "Client ID", {})}
            {input("oidc_client_secret", "Client secret", { ...kept, type: "password", autocomplete: "new-password" })}
          </div>
          <div class="fields">{input("authorization_endpoint", "Authorization endpoint", kept)}{input("token_endpoint", "Token endpoint", kept)}</div>
          <div class="fields">{input("jwks_uri", "JWKS URI", kept)}{input("end_session_endpoint", "End session endpoint (optional)", kept)}</div>
          {check("no_groups_scope", "The provider does not list the scope groups", "See its scopes_supported. Enter the endpoints too.")}
          {area("oidc_allow", "Allowed accounts", "One CLAIM=VALUE per line, such as email=ann@example.com, or email=@example.com for a domain. Without any, every account can sign in.")}
        </>
      )}
      {input("allow", "Allowed client addresses", { placeholder: "all" }, "Addresses or ranges such as 203.0.113.0/24, separated by commas.")}
      {input("auth_url", "Authentication URL", { placeholder: "none" }, "It must admit each request, as in nginx, Caddy and Traefik. Example: http://10.0.0.9:4180/oauth2/auth.")}
      {draft.auth_url && input("auth_signin", "Sign-in URL", { placeholder: "none" }, "Where visitors go when the authentication URL responds with 401.")}
      {(draft.forward_auth || !draft.auth_url) && input("forward_auth", "Forward authentication", { placeholder: "none" }, "An alternative for servers with Envoy's protocol. The request's path is appended to this URL.")}
      {(draft.auth_url || draft.forward_auth) && input("forward_auth_header", "Headers to copy from its response", { placeholder: "Remote-User, Remote-Groups, Remote-Email, Remote-Name" })}
      {(hasLogin(draft) || draft.public) && area("public", "Public paths (optional)", "One prefix per line, such as /webhooks. They need no login, but the allowed client addresses still apply.")}
      <h2>Traffic</h2>
      <div class="fields">
        {input("rate_limit", "Rate limit", { placeholder: "none" }, "Per client, as in 100/s.")}
        {input("max_body", "Upload limit", { placeholder: "none" }, "A size such as 10MB.")}
        {input("health_check", "Health check", { placeholder: "none" }, "A path such as /healthz.")}
      </div>
      <div class="fields">{check("sticky", "Sticky sessions")}{check("compress", "Compress responses")}</div>
      {check("sticky_target", "Sticky sessions by address", "An alternative that moves no session when you add an address. Its cookie reveals the backend's address.")}
    </>
  );
}

export function Passwords({ passwords, close }: { passwords: Record<string, string>; close: () => void }) {
  return (
    <section class="card" aria-label="New passwords">
      <h2>New passwords</h2>
      <p role="status">The site is saved. Copy the passwords now: they cannot be shown again.</p>
      <dl class="properties">{Object.entries(passwords).map(([user, password]) => <div key={user}><dt>{user}</dt><dd><code>{password}</code></dd></div>)}</dl>
      <div class="actions"><button type="button" class="main" onClick={close}>Done</button></div>
    </section>
  );
}
