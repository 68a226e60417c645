// A site's settings: the options of `ecpctl expose`, and the policies that were written as documents.
import { path, query } from "../client/api";
import { useData } from "../client/live";
import { count } from "../components/parts";
import { link } from "../client/route";
import type { Site, SiteSpec } from "../wire";

/** Each policy takes a request. */
const mostPolicies = 10;

const labels: { [name in keyof SiteSpec]: string } = {
  alias: "Aliases", redirect: "Redirect to", split: "Split", path: "Backends for paths", strip: "Stripped prefixes", respond: "Fixed responses",
  header: "Response headers", request_header: "Request headers", proxy_headers: "X-Real-IP and X-Forwarded-Host",
  basic_auth_user: "Users", hide_credentials: "Hide the password from the backend",
  oidc_issuer: "Single sign-on", oidc_client_id: "Client ID", oidc_allow: "Allowed accounts",
  auth_url: "Authentication URL", auth_signin: "Sign-in URL", forward_auth: "Forward authentication", forward_auth_header: "Copied headers",
  public: "Public paths", allow: "Allowed client addresses",
  rate_limit: "Rate limit", max_body: "Upload limit", idle_timeout: "Idle timeout", upgrade: "Upgrade protocols", health_check: "Health check",
  sticky: "Sticky sessions", sticky_target: "Sticky sessions by address", prefer: "Nearest endpoints first", compress: "Compression",
  backend_ca: "Own CA for backends", backend_insecure: "Unverified backend certificates", trusted_proxies: "Trusted proxies of the Gateway",
};

/** The items of these options may contain commas, so each gets a line. */
const onePerLine = ["path", "respond", "header", "request_header"];

const mostItems = 10;

const mostCharacters = 200;

function shorten(item: string): string { return item.length > mostCharacters ? item.slice(0, mostCharacters) + "…" : item; }

function format(value: unknown, separator: string): string {
  if (!Array.isArray(value)) return value === true ? "on" : String(value);
  return value.slice(0, mostItems).map(shorten).join(separator) + (value.length > mostItems ? ` and ${value.length - mostItems} more` : "");
}

export function Settings({ tenant, site: { spec, fleet, policies = [] } }: { tenant: string; site: Site }) {
  const values = { ...spec, backend_ca: !!spec?.backend_ca, proxy_headers: spec?.proxy_headers === "remove" && "removed" };
  const names = (Object.keys(labels) as (keyof SiteSpec)[]).filter((name) => values[name]);
  return (
    <dl class="card properties settings">
      {names.map((name) => <div key={name}><dt>{labels[name]}</dt><dd>{format(values[name], onePerLine.includes(name) ? "\n" : ", ")}</dd></div>)}
      {policies.slice(0, mostPolicies).map((id) => <Policy key={id} tenant={tenant} fleet={fleet} id={id} described={names.length > 0} />)}
      {policies.length > mostPolicies && <div><dt>More</dt><dd>{count(policies.length - mostPolicies, "other policy", "other policies")}</dd></div>}
    </dl>
  );
}

/** Names the fields that a policy sets. described says that the options above stand for the policies of `expose`. */
function Policy({ tenant, fleet, id, described }: { tenant: string; fleet: string; id: string; described: boolean }) {
  type Stored = { metadata: { name: string; labels?: Record<string, string> }; spec: object };
  const { data } = useData<Stored>(path("tenants", tenant, "fleets", fleet, "documents", id), { fleet });
  if (!data || described && data.metadata.labels?.["ecp.internal/expose-policy"]) return null;
  const fields = Object.keys(data.spec).filter((name) => !/^(target|mergeType)/.test(name));
  return (
    <div>
      <dt>Policy <a href={query(link(tenant, "fleets", fleet, "documents"), { id })}>{data.metadata.name}</a></dt>
      <dd>{fields.join(", ") || "no settings"}</dd>
    </div>
  );
}
