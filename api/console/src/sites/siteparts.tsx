// The time range, figures and table cells that the pages about sites and stream routes share.
import { Advice, figure, HealthBadge } from "../components/health";
import { backendName } from "../fleets/names";
import { Badge, count, few, TimeLeft } from "../components/parts";
import { parameters, setParameter } from "../client/route";
import type { Site, SiteBackend, SiteTraffic } from "../wire";

const protections: Record<string, string> = {
  jwt: "JWT", basic_auth: "basic auth", api_key: "API key", oidc: "OIDC", ext_auth: "external auth", allow_list: "allow list", rate_limit: "rate limit",
  client_certificate: "client certificate",
};

/** The time that figures cover; "" is the API's default of five minutes. */
export function chosenWindow(): string {
  const window = parameters.value.get("window") ?? "";
  return ranges.has(window) ? window : "";
}

export interface Range { text: string; seconds: number }

const ranges = new Map<string, Range>([
  ["", { text: "Last 5 minutes", seconds: 300 }], ["1m", { text: "Last minute", seconds: 60 }], ["30s", { text: "Last 30 seconds", seconds: 30 }],
]);

export function chosenRange(): Range { return ranges.get(chosenWindow())!; }

export function WindowChoice() {
  return (
    <select aria-label="Time range" value={chosenWindow()} onChange={(e) => setParameter("window", e.currentTarget.value)}>
      {[...ranges].map(([value, { text }]) => <option key={value} value={value}>{text}</option>)}
    </select>
  );
}

export function siteName(host: string): string { return host === "*" ? "* (any host)" : host; }

export function percent(t: SiteTraffic, n?: number): string { return n === undefined || !t.requests ? "–" : `${figure(n)}%`; }

export function duration(ms?: number): string { return ms === undefined ? "–" : ms < 1000 ? `${figure(ms)} ms` : `${figure(ms / 1000)} s`; }

export function SiteHealth({ traffic: t, partial }: { traffic: SiteTraffic; partial: boolean }) {
  return <><HealthBadge health={t.health} />{t.health !== "no_data" && (partial || t.partial || t.estimated) && <small> (partial)</small>}</>;
}

/** Says why sites have no figures, or only partial ones. Sites of one fleet usually share the reason. */
export function Gaps({ of }: { of: Site[] }) {
  const gap = ({ traffic: t }: Site) => (t.health === "no_data" ? t.reason : t.partial ?? "");
  return <>{[...new Set(of.map(gap))].filter(Boolean).map((text) => {
    const sites = of.filter((s) => gap(s) === text), kind = sites[0]!.traffic.health === "no_data" ? "No data" : "Partial data";
    return <p key={text} class="hint"><Advice text={`${kind} for ${few(sites.map((s) => siteName(s.host)))}: ${text}`} /></p>;
  })}</>;
}

export function Backends({ site: { backends, more_backends = 0 } }: { site: Pick<Site, "backends" | "more_backends"> }) {
  const more = Math.max(0, backends.length - 2) + more_backends;
  if (!backends.length) return <>–</>;
  return <>{backends.slice(0, 2).map((b) => <div key={b.cluster}><Backend backend={b} most={1} />{b.endpoints.length > 0 && b.service && <small> {b.service}</small>}</div>)}{more > 0 && <small>and {count(more, "other backend")}</small>}</>;
}

/** Shows a backend by its first addresses. */
export function Backend({ backend: b, most }: { backend: SiteBackend; most: number }) {
  const more = Math.max(0, b.endpoints.length - most) + (b.more_endpoints ?? 0);
  if (!b.endpoints.length) return <>{b.service ?? backendName(b.cluster)} {b.problem && <Badge state="failing">no endpoints</Badge>}</>;
  return <><code>{b.endpoints.slice(0, most).join(", ")}</code>{more > 0 && <small class="whole"> +{more.toLocaleString("en")}</small>}</>;
}

export function Certificate({ site: { certificate, urls } }: { site: Site }) {
  if (!certificate) return <small>{urls.some((url) => url.startsWith("https:")) ? "not a stored secret" : "HTTP only"}</small>;
  return <>
    {certificate.expires ? <TimeLeft until={certificate.expires} /> : <Badge state="failing">missing</Badge>}
    {certificate.renew_command && <div><small>not renewed; run <code>{certificate.renew_command}</code></small></div>}
  </>;
}

export function Protection({ site: { protection, partial_protection } }: { site: Site }) {
  const label = (p: string) => `${protections[p] ?? p}${partial_protection?.includes(p) ? " (partial)" : ""}`;
  return protection.length ? <>{protection.map((p) => <><span class="tag">{label(p)}</span> </>)}</> : <small>none</small>;
}
