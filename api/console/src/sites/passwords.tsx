// The passwords that a write to a site has generated.
import { useUnsaved } from "../client/unsaved";
import { takeFocus } from "../shell/focus";
import type { SiteChanged } from "../wire";

/** Passwords by user name. A repeated request returns none, so "" stands for one that was lost. */
export type NewPasswords = Record<string, string>;

/** Names the users that a write adds, for a response without their passwords. */
export function lostPasswords(preview?: SiteChanged): NewPasswords | undefined {
  const users = preview?.spec?.basic_auth_user ?? [];
  const added = users.filter((user) => !preview?.previous?.basic_auth_user?.includes(user));
  return added.length ? Object.fromEntries(added.map((user) => [user, ""])) : undefined;
}

const remedy =
  "To generate them again, edit the site to remove these users, and then add them again. " +
  "If the site has no other user, add a temporary one.";

/** The message for passwords that have arrived after their form has closed. */
export function missedPasswords(passwords: NewPasswords): string {
  return `The passwords for ${Object.keys(passwords).join(", ")} are lost, because the form was closed. ${remedy}`;
}

export function Passwords({ passwords, close }: { passwords: NewPasswords; close: () => void }) {
  const areLost = !Object.values(passwords).some(Boolean);
  useUnsaved(!areLost);
  return (
    <section class="card" aria-label="New passwords">
      <h2 ref={takeFocus} tabIndex={-1}>
        {areLost ? "The new passwords were lost" : "New passwords"}
      </h2>
      {areLost ? (
        <p class="callout warning" role="alert">
          The site is saved, but the response with the passwords for {Object.keys(passwords).join(", ")} did not arrive.{" "}
          {remedy}
        </p>
      ) : (
        <>
          <p role="status">The site is saved. Copy the passwords now: they cannot be shown again.</p>
          <dl class="properties">
            {Object.entries(passwords).map(([user, password]) => (
              <div key={user}>
                <dt>{user}</dt>
                <dd>
                  <code>{password}</code>
                </dd>
              </div>
            ))}
          </dl>
        </>
      )}
      <div class="actions">
        <button type="button" class="main" onClick={close}>
          Done
        </button>
      </div>
    </section>
  );
}
