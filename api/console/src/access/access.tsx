// The page on which admins manage who can use the API.
import { useEffect } from "preact/hooks";
import { hasRole, me } from "../client/api";
import { useTitle } from "../components/parts";
import { focusHeading } from "../shell/focus";
import { Bindings } from "./bindings";
import { isAnonymous } from "./grant";
import { Tokens } from "./tokens";

export function AccessPage({ tenant }: { tenant: string }) {
  useTitle("Access");
  const user = me.value;
  const isDenied = !!user && !hasRole("admin", tenant);
  // An admin who revokes their own role loses the lists, and the focused element with them.
  useEffect(() => {
    if (isDenied) focusHeading();
  }, [isDenied]);
  if (!user || isDenied) {
    return (
      <main>
        <h1>Access</h1>
        {user && <p>Managing tokens and role bindings requires the admin role in tenant {tenant}. Ask an admin.</p>}
      </main>
    );
  }
  return (
    <main>
      <h1>Access</h1>
      {isAnonymous(user) && (
        <div class="callout warning">
          <p>
            <b>Authentication is off, so everyone who can reach this node is an admin.</b> Tokens and role bindings take
            effect once the nodes have <code class="whole">--jwt-secret-file</code> or an identity provider.
          </p>
        </div>
      )}
      {!hasRole("admin", "", "") && (
        <p>These lists cover the tenants and fleets that you administer. Roles for a wider scope also apply there.</p>
      )}
      <Tokens tenant={tenant} user={user} />
      <Bindings tenant={tenant} user={user} />
    </main>
  );
}
