// The effect of a change on each site.
import { ArrowRightLeft, Minus, Pencil, Plus, ShieldAlert } from "lucide-preact";
import { useState } from "preact/hooks";
import { figure } from "../components/health";
import { count, few } from "../components/parts";
import { siteName } from "../sites/siteparts";
import type { Diff, Impact } from "../wire";

export type Effects = Pick<Diff, "impact" | "impact_total" | "impact_truncated">;

/** The kinds of effect, with the most dangerous first. */
const kinds = [
  { effect: "removed", Icon: Minus },
  { effect: "protection", Icon: ShieldAlert },
  { effect: "backend", Icon: ArrowRightLeft },
  { effect: "changed", Icon: Pencil },
  { effect: "added", Icon: Plus },
] as const;

const fewSites = 5;
const fewRules = 3;

function rank(rule: Impact): number {
  return kinds.findIndex((kind) => kind.effect === rule.effect);
}

/** Groups rules by site. Dangerous effects come first, so that they are never among the hidden ones. */
function bySite(impact: Impact[]): [string, Impact[]][] {
  const sites = new Map<string, Impact[]>();
  for (const rule of [...impact].sort((a, b) => rank(a) - rank(b))) {
    sites.set(rule.site, [...(sites.get(rule.site) ?? []), rule]);
  }
  return [...sites];
}

/** Names the sites that lose rules. On a phone, the list of effects may be out of view. */
export function Removals({ of: { impact = [] } }: { of: Effects }) {
  const sites = new Set(impact.filter((rule) => rule.effect === "removed").map((rule) => siteName(rule.site)));
  return sites.size ? <p class="failure">It removes rules of {few([...sites])}.</p> : null;
}

export function SiteEffects({ of: { impact = [], impact_total = 0, impact_truncated } }: { of: Effects }) {
  const [showsAll, setShowsAll] = useState(false);
  const sites = bySite(impact);
  const unlisted = impact_total - impact.length;
  const isLong = sites.length > fewSites || sites.some(([, rules]) => rules.length > fewRules);
  if (!sites.length && !impact_truncated) return <p class="hint">The rules of all sites stay the same.</p>;
  return (
    <div class="effects">
      <p class="caption">
        Effect on {unlisted > 0 || impact_truncated ? "at least " : ""}
        {count(sites.length, "site")}
      </p>
      <ul aria-label="Affected sites">
        {sites.slice(0, showsAll ? undefined : fewSites).map(([site, rules]) => (
          <SiteEffect key={site} site={site} rules={rules} most={showsAll ? rules.length : fewRules} />
        ))}
      </ul>
      {isLong && (
        <button type="button" aria-expanded={showsAll} onClick={() => setShowsAll(!showsAll)}>
          {showsAll ? "Show less" : `Show all ${count(impact.length, "rule")} of ${count(sites.length, "site")}`}
        </button>
      )}
      {unlisted > 0 && <p class="hint">The change affects {count(unlisted, "more rule")}.</p>}
      {impact_truncated && <p class="hint">The change is too large to find all affected sites.</p>}
    </div>
  );
}

function SiteEffect({ site, rules, most }: { site: string; rules: Impact[]; most: number }) {
  const { effect, Icon } = kinds.find((kind) => kind.effect === rules[0]?.effect) ?? kinds[3];
  return (
    <li class={effect}>
      <Icon size={16} aria-hidden="true" />
      <div>
        <b>{siteName(site)}</b>
        {rules.slice(0, most).map(({ rule, effect, detail, requests_per_second: rate }) => (
          <p key={rule}>
            <span>
              <code>{rule}</code> {detail}
            </span>
            {rate !== undefined && <small>{rate ? `${figure(rate)} req/s` : "idle"}</small>}
            {rate === undefined && effect === "removed" && <small>traffic unknown</small>}
          </p>
        ))}
        {rules.length > most && <p class="hint">and {count(rules.length - most, "more rule")}</p>}
      </div>
    </li>
  );
}
