// The sign-in page, and what users see when their session has expired, their token does not
// reach the node, or they have no role.
import { useEffect, useState } from "preact/hooks";
import { path, type Problem } from "../client/api";
import { link } from "../client/route";
import { Button, Command, useTitle, word } from "../components/parts";
import { expired, failure, locked, logoutURL, type Settings, signIn, signInBeside, signOut, switchToken, token, viaEcpctl, warning } from "./session";
import type { Whoami } from "../wire";

/** Returns the single sign-on settings, or undefined while they load. */
function useSettings(): Settings | undefined {
  const [settings, setSettings] = useState<Settings>();
  useEffect(() => {
    let timer = 0, mounted = true;
    const load = () => fetch(path("login")).then((r) => (r.ok ? r.json() : Promise.reject())).then(
      (loaded) => setSettings({ ...loaded, reachable: true }),
      () => { if (mounted) { setSettings({}); timer = setTimeout(load, 2000); } },
    );
    load();
    return () => { mounted = false; clearTimeout(timer); };
  }, []);
  return settings;
}

export function Login() {
  useTitle("Sign in");
  const settings = useSettings(), issuer = settings?.issuer;
  return (
    <main class="login">
      <img src="/console/icon.svg" alt="" />
      <h1>envoy-control-plane</h1>
      {issuer && <Button kind="main" work={() => signIn(issuer)}>Sign in with SSO</Button>}
      {failure.value && <p class="trouble" role="alert">{failure.value}</p>}
      {logoutURL.value && !token.value && (
        <p role="status">You are signed out of the console. <a href={logoutURL.value} rel="noreferrer">Sign out of your identity provider too</a></p>
      )}
      {settings && <TokenForm only={!issuer} />}
      {token.value && <p class="trouble" role="alert">{locked.value}</p>}
      <p class="hint">An administrator can create a token with <code>ecpctl token create</code>. A token is forgotten when you close the tab. <code>ecpctl console</code> opens the console without one.</p>
    </main>
  );
}

function TokenForm({ only }: { only: boolean }) {
  const [text, setText] = useState("");
  return (
    <form onSubmit={(e) => { e.preventDefault(); switchToken(text.trim()); }}>
      <label>{only ? "Token" : "Or use a token"} <input type="password" pattern="[\t -~]*" title="A token has only ASCII characters" autocomplete="off" autofocus={only} value={text} onInput={(e) => setText(e.currentTarget.value)} /></label>
      <button class={only ? "main" : ""} disabled={!text.trim()}>Sign in</button>
    </form>
  );
}

/** Asks the user to sign in again. The page below stays as it is. */
export function Expired() {
  const issuer = useSettings()?.issuer;
  return (
    <section class="expired" aria-label="Session">
      <p role="alert"><b>{failure.value || expired.value}</b> This page and your unsaved changes are kept.</p>
      {issuer && <Button kind="main" work={() => signInBeside(issuer)}>Sign in again</Button>}
      <TokenForm only={!issuer} />
    </section>
  );
}

/** Explains why the console cannot find out who the user is. */
export function NoAccount({ error }: { error: Problem }) {
  useTitle("Cannot load the console");
  // Proxies reject a large header with various errors, or close the connection. Most allow 8 KB.
  const answersWithoutToken = useSettings()?.reachable;
  const tooLarge = error.status === 431
    || token.value.length > 7000 && (error.status === 0 ? answersWithoutToken : !error.code && error.status < 500);
  return (
    <main class="login no-role">
      <h1>{tooLarge ? "Your token is too large" : "Cannot load the console"}</h1>
      <p class="trouble" role="alert">{error.message}</p>
      {tooLarge ? (
        <p>
          Your token has {Math.ceil(token.value.length / 1024)} KiB, usually because it lists many groups. The node, or a proxy in front of it,
          rejects requests of that size. Ask an administrator to raise the proxy's header limit, or to configure the identity provider to send only
          the groups that this cluster uses.
        </p>
      ) : <p class="hint">This page retries automatically.</p>}
      {token.value && !viaEcpctl && <button type="button" onClick={signOut}>Sign out</button>}
    </main>
  );
}

/** The address may be left from the tab's previous user, or be somebody else's link. */
export function OtherTenant({ user, tenant, home }: { user: Whoami; tenant: string; home: string }) {
  useTitle("No role");
  return (
    <main class="login no-role">
      <h1>You have no role in tenant {tenant}</h1>
      <p>You are signed in as <b>{user.name || user.subject}</b>, and this address belongs to another tenant.</p>
      <div class="actions">
        <a class="button main" href={link(home, "overview")}>Open tenant {home}</a>
        {!viaEcpctl && <button type="button" onClick={signOut}>Sign out</button>}
      </div>
    </main>
  );
}

export function NoRole({ user }: { user: Whoami }) {
  useTitle("No role");
  const name = user.name || user.subject;
  const holder = user.email_verified ? `--email ${word(user.email!)}` : `--subject ${word(user.subject)}`;
  return (
    <main class="login no-role">
      <h1>You have no role yet</h1>
      <p>You are signed in as <b>{name}</b>. Ask an administrator to grant you a role, for example:</p>
      <Command text={`ecpctl --tenant default bindings put ${word(name)} ${holder} --role viewer`} />
      {[warning(), user.warning].map((text) => text && <p class="trouble">{text}</p>)}
      <p class="hint">
        {user.email && !user.email_verified && `Your token does not mark ${user.email} as verified, so bindings for that address do not apply to you. `}
        {user.groups ? <>A binding can also name one of your groups: {user.groups.join(", ")}.</> : "Your token has no groups, so bindings for groups do not apply to you."}
        {" "}This page updates automatically.
      </p>
      {!viaEcpctl && <button type="button" onClick={signOut}>Sign out</button>}
    </main>
  );
}
