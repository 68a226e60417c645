// Whether a site is live, and if not, why.
import { Badge } from "../components/parts";
import { formatDateTime } from "../components/time";
import type { SiteReadiness } from "../wire";

/** The state that chooses the badge's look, and the badge's text. */
const looks: Record<string, [string, string]> = {
  live: ["ok", "live"],
  waiting_for_proxy: ["disconnected", "waiting for a proxy"],
  waiting_for_rollout: ["pending", "waiting for the rollout"],
  waiting_for_certificate: ["pending", "waiting for the certificate"],
  waiting_for_dns: ["pending", "waiting for DNS"],
  refused_by_ca: ["failing", "refused by the CA"],
  certificate_unusable: ["failing", "certificate unusable"],
  rejected_by_proxies: ["failing", "rejected by the proxies"],
  rolled_back: ["failing", "rolled back"],
  unknown: ["Inconclusive", "unknown"],
};

export function ReadinessBadge({ readiness: { code } }: { readiness: SiteReadiness }) {
  const [state, text] = looks[code] ?? [code, code];
  return <Badge state={state}>{text}</Badge>;
}

/** Reports whether the site has no certificate yet. Its health would then only repeat the readiness. */
export function awaitsOrder(readiness?: SiteReadiness): boolean {
  return ["waiting_for_certificate", "waiting_for_dns", "refused_by_ca"].includes(readiness?.code ?? "");
}

/** Shows nothing for a live site. */
export function NotLive({ readiness }: { readiness?: SiteReadiness }) {
  if (!readiness || readiness.code === "live") return null;
  const { code, detail, error, retries } = readiness;
  return (
    <section class={`card readiness ${looks[code]?.[0] === "failing" ? "attention" : "note"}`} aria-label="Readiness">
      <p>
        <b>{code === "unknown" ? "This site may not be live" : "This site is not live"}:</b> {detail}.
      </p>
      {error && (
        <p>
          <code>{error}</code>
        </p>
      )}
      {retries && (
        <p>
          Next attempt: <time dateTime={retries}>{formatDateTime(retries)}</time>
        </p>
      )}
    </section>
  );
}
