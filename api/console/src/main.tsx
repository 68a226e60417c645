// Starts the console, and shows either the sign-in page or the user's pages.
import { render } from "preact";
import { useEffect } from "preact/hooks";
import { checkHealth, me, path } from "./client/api";
import { NotAdmitted } from "./session/connection";
import { follow, useData } from "./client/live";
import { Expired, Login, NoAccount, NoRole, OtherTenant } from "./session/login";
import { link, redirect, route } from "./client/route";
import { expired, locked, resume, sessionToken, token, viaEcpctl } from "./session/session";
import { useFocusRecovery } from "./shell/focus";
import { Shell } from "./shell/shell";
import type { Whoami } from "./wire";

function seesTenant(user: Whoami, tenant: string): boolean {
  return user.grants.some((g) => !g.tenant || g.tenant === tenant);
}

/** Returns the tenant that a user with at least one role starts in. */
function homeTenant(user: Whoami): string {
  return seesTenant(user, "default") ? "default" : user.grants[0]!.tenant!;
}

function Root() {
  useFocusRecovery();
  return <>{expired.value && !locked.value && <Expired />}<App /></>;
}

function App() {
  const { data: user, error, reload } = useData<Whoami>(path("whoami"), { every: 5000 }); // not every change of a role is an event
  useEffect(() => { reload(); }, [sessionToken.value]);
  const [tenant = "", page = "overview", name = "", part = "", action = ""] = route.value;
  useEffect(() => {
    me.value = user;
    if (user?.grants.length && !tenant) redirect(link(homeTenant(user), "overview"));
  }, [user, tenant]);
  // Who may see only some fleets of the tenant has no stream of all its events; pages then ask again and again.
  const seesAll = user?.grants.some((g) => !g.fleet && (!g.tenant || g.tenant === tenant));
  useEffect(() => (seesAll && tenant ? follow(tenant) : undefined), [seesAll, tenant, token.value]);
  if (locked.value) return viaEcpctl ? <NotAdmitted /> : <Login />;
  if (!user && error && error.status !== 401) return <NoAccount error={error} />;
  if (user && !user.grants.length) return <NoRole user={user} />;
  if (!tenant || !user) return null;
  if (!seesTenant(user, tenant)) return <OtherTenant user={user} tenant={tenant} home={homeTenant(user)} />;
  return <Shell address={{ tenant, page, name, part, action }} user={user} />;
}

setInterval(checkHealth, 5000);
resume().then(() => render(<Root />, document.body));
