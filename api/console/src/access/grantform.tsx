// The form that creates a token or a role binding. Both have a name, a role and a scope.
import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { collect, hasRole, me, Problem, path, query } from "../client/api";
import { useData } from "../client/live";
import { Field, useDraft, useSubmit } from "../components/form";
import { Trouble } from "../components/parts";
import type { Fleet, Grant, Role } from "../wire";

const roles: Record<Role, string> = {
  viewer: "Can read, but not change anything.",
  operator: "Can also change fleets, endpoints and secrets.",
  admin: "Can also create tokens and grant roles.",
};

/** The values of the scopes that are not fleets. No fleet has such a name. */
const wholeTenant = "*tenant";
const wholeCluster = "*cluster";

/** An existing token or binding with the name that the user has chosen. */
export interface NameInUse {
  /** Says what has the name, and what replacing it would end. */
  text: string;
  replaceable: boolean;
}

/** Returns the refusal for a name of another tenant, which the API does not replace. */
export function otherTenantsName(kind: string, existing: Grant, wanted: Grant): NameInUse | undefined {
  if ((existing.tenant ?? "") === (wanted.tenant ?? "")) return undefined;
  const scope = existing.tenant ? `tenant ${existing.tenant}` : "the whole cluster";
  return { text: `A ${kind} with this name exists for ${scope}. Choose another name.`, replaceable: false };
}

interface Props {
  tenant: string;
  nameHint: string;
  /** The paths of validation errors that the children show. */
  paths: string[];
  findName: (name: string, grant: Grant) => Promise<NameInUse | undefined>;
  create: (name: string, grant: Grant) => Promise<void>;
  /** The other fields, given their validation errors. */
  children: (errors: string[]) => ComponentChildren;
}

export function GrantForm({ tenant, nameHint, paths, findName, create, children }: Props) {
  const scopes = useScopes(tenant);
  const form = useRef<HTMLFormElement>(null);
  const { draft, bind } = useDraft({ name: "", role: "viewer", scope: scopes[0]?.[0] ?? "" });
  const name = draft.name.trim();
  const [found, setFound] = useState<NameInUse & { name: string }>();
  const [replace, setReplace] = useState(false);
  const inUse = found?.name === name ? found : undefined;

  const { busy, error, onSubmit } = useSubmit(async () => {
    // Browsers resolve dots in a path, so the node would never see such a name.
    if (/^\.{0,2}$/.test(name)) throw new Problem(400, "invalid_name", "Enter a name with letters or digits.");
    const grant = toGrant(draft.role as Role, tenant, draft.scope);
    // The API replaces the tenant's grant with that name, so that needs the user's consent.
    const existing = await findName(name, grant);
    if (existing && !(replace && inUse?.text === existing.text)) {
      setFound({ ...existing, name });
      setReplace(false);
      return;
    }
    await create(name, grant);
  });
  useLayoutEffect(() => form.current?.querySelector<HTMLElement>("[aria-invalid=true]")?.focus(), [error, found]);

  const problem = error instanceof Problem ? error : undefined;
  const nameErrors = problem?.code === "invalid_name" ? detailsOf(problem) : [];
  const areAllShown = problem?.errors.every((e) => paths.includes(e.path ?? ""));
  const otherErrors = areAllShown ? (problem?.errors.map((e) => e.detail) ?? []) : [];
  return (
    <form ref={form} class="form" onSubmit={onSubmit}>
      <Field label="Name" hint={nameHint} errors={inUse && !replace ? [inUse.text] : nameErrors}>
        {(control) => <input {...control} {...bind("name")} required autofocus />}
      </Field>
      {inUse?.replaceable && (
        <Field label={`Replace ${name}`}>
          {(control) => (
            <input
              {...control}
              type="checkbox"
              name="replace"
              checked={replace}
              onChange={(e) => setReplace(e.currentTarget.checked)}
            />
          )}
        </Field>
      )}
      {children(otherErrors)}
      <Field label="Role" hint={roles[draft.role as Role]}>
        {(control) => (
          <select {...control} {...bind("role")}>
            <option value="viewer">Viewer</option>
            <option value="operator">Operator</option>
            <option value="admin">Admin</option>
          </select>
        )}
      </Field>
      <Field label="Scope" hint="You can grant roles wherever you are an admin.">
        {(control) => (
          <select {...control} {...bind("scope")}>
            {scopes.map(([value, text]) => (
              <option key={value} value={value}>
                {text}
              </option>
            ))}
          </select>
        )}
      </Field>
      {!nameErrors.length && !otherErrors.length && <Trouble error={error} />}
      <div class="actions">
        <button type="submit" class="main" aria-busy={busy}>
          Create
        </button>
      </div>
    </form>
  );
}

function detailsOf(problem: Problem): string[] {
  return problem.errors.length ? problem.errors.map((e) => e.detail) : [problem.message];
}

function toGrant(role: Role, tenant: string, scope: string): Grant {
  if (scope === wholeCluster) return { role };
  return scope === wholeTenant ? { role, tenant } : { role, tenant, fleet: scope };
}

const readFleetNames = collect((fleet: Fleet) => fleet.name);

/** Returns the value and text of each scope in a tenant that the user administers. The first is the default. */
function useScopes(tenant: string): [string, string][] {
  const isTenantAdmin = hasRole("admin", tenant, "");
  const url = isTenantAdmin ? query(path("tenants", tenant, "fleets"), { limit: 1000 }) : "";
  const allFleets = useData(url, { once: true, read: readFleetNames }).data?.items;
  const ownGrants = me.value?.grants.filter((g) => g.role === "admin" && g.tenant === tenant) ?? [];
  const scopes: [string, string][] = [];
  if (isTenantAdmin) scopes.push([wholeTenant, `Tenant ${tenant}`]);
  if (hasRole("admin", "", "")) scopes.push([wholeCluster, "Whole cluster"]);
  for (const fleet of new Set(allFleets ?? ownGrants.flatMap((g) => g.fleet ?? []))) {
    scopes.push([fleet, `Fleet ${fleet}`]);
  }
  return scopes;
}
