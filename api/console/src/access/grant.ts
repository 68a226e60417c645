// What tokens and role bindings grant, and whether they are the user's own.
import { collect } from "../client/api";
import type { Binding, Grant, Token, Whoami } from "../wire";

export const readTokens = collect((token: Token) => token);
export const readBindings = collect((binding: Binding) => binding);

/** Returns a text such as "fleet edge in tenant acme". */
function describeScope({ tenant, fleet }: Pick<Grant, "tenant" | "fleet">): string {
  if (!tenant) return "the whole cluster";
  return fleet ? `fleet ${fleet} in tenant ${tenant}` : `tenant ${tenant}`;
}

/** Returns a text such as "the operator role for tenant acme". */
export function describeGrant(grant: Grant): string {
  return `the ${grant.role} role for ${describeScope(grant)}`;
}

/** Returns a text such as "group web". */
export function describeHolder(binding: Binding): string {
  if (binding.group) return `group ${binding.group}`;
  return binding.email ?? `subject ${binding.subject}`;
}

/** Reports whether the node has no authentication. A signed token with the same subject would expire. */
export function isAnonymous(user: Whoami): boolean {
  return user.subject === "anonymous" && !user.expires;
}

/** The subject of a cluster-issued token is its name after this prefix. */
const tokenSubject = "token:";

export function isOwnToken(token: Token, user: Whoami): boolean {
  return user.subject === tokenSubject + token.name;
}

/** Reports whether a binding gives the user a role. Bindings never apply to cluster-issued tokens. */
export function isOwnBinding(binding: Binding, user: Whoami): boolean {
  if (isAnonymous(user) || user.subject.startsWith(tokenSubject)) return false;
  if (binding.group) return user.groups?.includes(binding.group) ?? false;
  if (binding.email) return !!user.email_verified && binding.email.toLowerCase() === user.email?.toLowerCase();
  return binding.subject === user.subject;
}
