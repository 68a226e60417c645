// Reads Gateway API documents: their IDs, hostnames and conditions.

/** A Kubernetes object with its standard status. The OpenAPI document leaves these fields open. */
export interface GatewayDocument {
  kind: string; metadata: { name: string; namespace?: string };
  spec?: { hostnames?: string[]; listeners?: { hostname?: string }[]; rules?: { host?: string }[] };
  status?: {
    conditions?: Condition[]; listeners?: { name: string; conditions?: Condition[] }[]; parents?: ParentStatus[]; ancestors?: ParentStatus[];
    /** An Ingress has these instead. */
    verdict?: string; findings?: { field: string; effect: string; detail: string }[];
  };
}
interface ParentStatus { parentRef?: ParentRef; ancestorRef?: ParentRef; conditions?: Condition[] }
interface ParentRef { kind?: string; namespace?: string; name: string; sectionName?: string }
export interface Condition { type: string; status: "True" | "False" | "Unknown"; reason: string; message?: string }

/** Reports whether a resource of a fleet with documents is generated from them. */
export function isGenerated({ type, name }: { type: string; name: string }): boolean {
  return type !== "endpoints" && name.startsWith("gateway/");
}

/** Returns "HTTPRoute/default/shop" or "Namespace/shop". */
export function documentID({ kind, metadata }: GatewayDocument): string {
  return [kind, metadata.namespace, metadata.name].filter(Boolean).join("/");
}

export function hostnames({ spec }: GatewayDocument): string[] {
  return [...new Set(spec?.hostnames ?? spec?.listeners?.flatMap((l) => l.hostname ?? []) ?? spec?.rules?.flatMap((r) => r.host ?? []))];
}

/** A condition with the listener or parent that it describes, or "" for the whole document. */
export interface ScopedCondition extends Condition { scope: string }

export function conditions({ status }: GatewayDocument): ScopedCondition[] {
  if (status?.verdict) { // each finding of an Ingress becomes a condition, and only notes leave it ready
    const findings = (status.findings ?? []).map((f): ScopedCondition => (
      { type: "Ready", status: f.effect === "note" ? "True" : "False", reason: f.effect, message: f.detail, scope: f.field }));
    return status.verdict === "ready" ? [{ type: "Ready", status: "True", reason: "ready", scope: "" }, ...findings] : findings;
  }
  const within = (scope: string, list?: Condition[]) => (list ?? []).map((c) => ({ ...c, scope }));
  const parents = [...status?.parents ?? [], ...status?.ancestors ?? []].flatMap((p) => {
    const { kind = "Gateway", namespace, name, sectionName } = (p.parentRef ?? p.ancestorRef)!;
    return within(`${kind} ${namespace ? namespace + "/" : ""}${name}${sectionName ? ", listener " + sectionName : ""}`, p.conditions);
  });
  return [...within("", status?.conditions), ...(status?.listeners ?? []).flatMap((l) => within("listener " + l.name, l.conditions)), ...parents];
}

/** Conditions that report a problem when they are true. All others do when they are false. */
const negative = ["Conflicted", "OverlappingTLSConfig", "PartiallyInvalid", "InsecureFrontendValidationMode"];

/** Returns the state of a condition for a Badge. */
export function health({ type, status }: Condition): "ok" | "pending" | "failing" {
  if (status === "Unknown") return "pending";
  return (status === "True") === negative.includes(type) ? "failing" : "ok";
}
