// The folded sections of the site form.
import type { Controls } from "./controls";
import { hasBackendTLS, isPortOnly, uses, type Draft } from "./draft";

const logins: Record<string, string> = {
  "": "None", "users": "Generated passwords", "file": "Passwords from an htpasswd file", "oidc": "Single sign-on (OIDC)",
  "auth_url": "Authentication URL, as in nginx, Caddy and Traefik", "forward_auth": "Forward authentication with Envoy's protocol",
};

export function optionSections(controls: Controls, draft: Draft, stored: Draft) {
  const { fold, file } = controls;
  return (
    <div key="folds" class="folds">
      {fold("Access", "login, client addresses", () => access(controls, draft, stored))}
      {fold("Paths", "other backends, fixed responses", () => paths(controls))}
      {fold("Headers", "of responses and requests", () => headers(controls))}
      {fold("Traffic", "limits, health check, split", () => traffic(controls, draft, stored))}
      {fold("Listener", "aliases, ports, logs, trusted proxies", () => listener(controls, draft))}
      {fold("Maintenance", "a page in place of the site", () => (
        file("maintenance", "Maintenance page", "While there is a page, visitors who pass any login or allow list get it with the status 503. Empty it to end the maintenance.")
      ))}
    </div>
  );
}

function access(controls: Controls, draft: Draft, stored: Draft) {
  const { input, select, area, file, check } = controls;
  const both = (choice: string) => [choice, "Both: " + choice.split("+").map((method) => logins[method]).join(" + ")];
  const combinations = new Set([stored.login, stored.login.replace("users", "file")]);
  const several = stored.login in logins ? [] : [...combinations].map(both);
  return (
    <>
      {select("login", "Login", [...Object.entries(logins), ...several])}
      {uses(draft, "users") && input("basic_auth_user", "Users", { placeholder: "ann, bob" }, "New users get a random password, which is shown once. Existing users keep theirs.")}
      {uses(draft, "file") && file("basic_auth", "htpasswd file", "Create it with htpasswd, but not with bcrypt. It replaces all users.")}
      {uses(draft, "users", "file") && check("hide_credentials", "Hide the password from the backend", "For applications with their own login, such as Gitea.")}
      {uses(draft, "oidc") && singleSignOn(controls, draft, stored)}
      {uses(draft, "auth_url") && input("auth_url", "Authentication URL", { placeholder: "http://10.0.0.9:4180/oauth2/auth" }, "It must admit each request with a 2xx status.")}
      {uses(draft, "auth_url") && input("auth_signin", "Sign-in URL", { placeholder: "none" }, "Where visitors go when the authentication URL responds with 401.")}
      {uses(draft, "forward_auth") && input("forward_auth", "Forward authentication", { placeholder: "http://10.0.0.9:9091/check" }, "The request's path is appended to this URL's own path. The server must respond with 200.")}
      {uses(draft, "auth_url", "forward_auth") && input("forward_auth_header", "Headers to copy from its response", { placeholder: "Remote-User, Remote-Groups, Remote-Email, Remote-Name" })}
      {(draft.login || draft.public || stored.public) && area("public", "Public paths (optional)", "One prefix per line, such as /webhooks. They need no login, but the allowed client addresses still apply.")}
      {input("allow", "Allowed client addresses", { placeholder: "all" }, "Addresses or ranges such as 203.0.113.0/24, separated by commas.")}
    </>
  );
}

function singleSignOn({ input, area, check }: Controls, draft: Draft, stored: Draft) {
  const kept = { placeholder: stored.oidc_issuer && stored.oidc_issuer === draft.oidc_issuer ? "unchanged" : "" };
  return (
    <>
      {input("oidc_issuer", "Issuer URL", { placeholder: "https://accounts.example.com" }, "Copy the endpoints from its /.well-known/openid-configuration.")}
      <div class="fields">
        {input("oidc_client_id", "Client ID", {})}
        {input("oidc_client_secret", "Client secret", { ...kept, type: "password", autocomplete: "new-password" })}
      </div>
      <div class="fields">{input("authorization_endpoint", "Authorization endpoint", kept)}{input("token_endpoint", "Token endpoint", kept)}</div>
      <div class="fields">{input("jwks_uri", "JWKS URI", kept)}{input("end_session_endpoint", "End session endpoint (optional)", kept)}</div>
      {check("no_groups_scope", "The provider does not list the scope groups", "See its scopes_supported. Enter the endpoints too.")}
      {area("oidc_allow", "Allowed accounts", "One CLAIM=VALUE per line, such as email=ann@example.com, or email=@example.com for a domain. Enter * to admit every account of the provider.")}
    </>
  );
}

function paths({ area, responses }: Controls) {
  return (
    <>
      {area("path", "Backends for paths (optional)", "One PREFIX=TARGET per line, such as /api=10.0.0.6:8080. The site's login and limits apply there too.")}
      {area("strip", "Stripped prefixes", "One of the prefixes above per line. With /api, the backend gets /api/users as /users.")}
      {responses("respond", "Fixed responses", "The proxy responds to a path and those below it, or redirects that path alone. A response for / replaces the addresses.")}
    </>
  );
}

function headers({ area, select }: Controls) {
  return (
    <>
      {area("header", "Response headers", "One NAME: VALUE per line, optionally after a path, as in /assets Cache-Control: max-age=86400. An empty value removes the header.")}
      {area("request_header", "Request headers", "The same, for the requests that the backend gets. Values are sent literally, and viewers can read them.")}
      {select("proxy_headers", "X-Real-IP and X-Forwarded-Host", [["set", "Set to the client's address and the original Host"], ["remove", "Remove"]])}
    </>
  );
}

function traffic({ input, select, file, check }: Controls, draft: Draft, stored: Draft) {
  return (
    <>
      <div class="fields">
        {input("rate_limit", "Rate limit", { placeholder: "none" }, "Per client, as in 100/s.")}
        {input("max_body", "Upload limit", { placeholder: "none" }, "A size such as 10MB.")}
        {input("health_check", "Health check", { placeholder: "none" }, "A path such as /healthz.")}
      </div>
      <div class="fields">
        {input("idle_timeout", "Idle timeout", { placeholder: "5m" }, "Ends silent requests, WebSockets and event streams.")}
        {input("upgrade", "Upgrade protocols", { placeholder: "WebSocket only" }, "Others to allow, such as spdy/3.1, separated by commas.")}
      </div>
      {input("split", "Split", { placeholder: "none" }, "Sends a share of the requests to other addresses or a service, as in 10%=10.0.0.9:3000.")}
      {select("prefer", "Nearest endpoints of a service first", [["", "Off"], ["zone", "The proxy's zone, then its region"], ["region", "The proxy's region"]])}
      <div class="fields">{check("sticky", "Sticky sessions")}{check("compress", "Compress responses")}</div>
      {check("sticky_target", "Sticky sessions by address", "An alternative that moves no session when you add an address. Its cookie reveals the backend's address.")}
      {hasBackendTLS(draft, stored) && file("backend_ca", "CA of the addresses (optional)", "PEM certificates. By default, proxies use their system's CAs.")}
      {hasBackendTLS(draft, stored) && check("backend_insecure", "Do not verify the addresses' certificates")}
    </>
  );
}

function listener({ input }: Controls, draft: Draft) {
  const port = { type: "number", min: 1, max: 65535 }, named = !isPortOnly(draft);
  return (
    <>
      {named && input("alias", "Aliases", { placeholder: "none" }, "Further hostnames with the same logins and limits, separated by commas.")}
      <div class="fields">
        {named && input("http_port", "HTTP port", { ...port, placeholder: "80" })}
        {named && draft["tls.mode"] !== "none" && input("https_port", "HTTPS port", { ...port, placeholder: "443" })}
        {input("gateway", "Gateway", { placeholder: "default/expose" })}
      </div>
      <p class="hint">All sites of the Gateway share these settings:</p>
      <div class="fields">
        {input("bind", "Bind address", { placeholder: "0.0.0.0" })}
        {input("access_log", "Access logs", { placeholder: "none" }, "stdout, json or otlp.")}
      </div>
      {input("trusted_proxies", "Trusted proxies", { placeholder: "none" }, "Ranges such as 10.0.0.0/8, separated by commas. For their requests, X-Forwarded-For gives the client's address on all these sites.")}
    </>
  );
}
