// The tokens that the cluster has issued.
import { useState } from "preact/hooks";
import { path, query, send } from "../client/api";
import { useData } from "../client/live";
import { Field, useDraft } from "../components/form";
import { Command, Panel, TimeLeft, Trouble } from "../components/parts";
import { Rows } from "../components/rows";
import type { Grant, Token, TokenMade, Whoami } from "../wire";
import { describeGrant, isOwnToken, readTokens } from "./grant";
import { GrantForm, type NameInUse, otherTenantsName } from "./grantform";
import { NewToken, useTokenCreation } from "./newtoken";
import {
  AccessSection,
  following,
  GrantCells,
  LastCells,
  LastHeadings,
  NameCell,
  RevokeDialog,
  refreshRoles,
} from "./section";

const listURL = query(path("tokens"), { limit: 1000 });

export function Tokens({ tenant, user }: { tenant: string; user: Whoami }) {
  const { data, error, reload } = useData(listURL, { ...following, read: readTokens });
  const [creating, setCreating] = useState(false);
  const [created, setCreated] = useState<TokenMade>();
  const [revoking, setRevoking] = useState<Token>();
  const [outcome, setOutcome] = useState<{ text: string }>();
  const createToken = useTokenCreation<TokenMade>();

  async function put(name: string, body: object) {
    const token = await createToken(name, path("tokens", name), body);
    setCreating(false);
    setOutcome(undefined);
    setCreated(token);
    reload();
  }

  function hide() {
    setCreated(undefined);
    setOutcome({ text: `The token ${created?.name} was created. Its value cannot be shown again.` });
  }

  async function revoke(token: Token) {
    await send("DELETE", path("tokens", token.name));
    setRevoking(undefined);
    if (created?.name === token.name) setCreated(undefined);
    setOutcome({ text: `The token ${token.name} was revoked.` });
    reload();
    await refreshRoles();
  }

  return (
    <AccessSection
      title="Tokens"
      about="For scripts, CI jobs and people without single sign-on. Signed tokens (JWTs) are not listed."
      action="Create token"
      onAction={() => setCreating(true)}
      outcome={outcome}
    >
      {created && <NewToken key={created.index} made={created} close={hide} />}
      <Trouble error={error} />
      {data?.items.length === 0 && <p class="card hint">No tokens yet.</p>}
      <Rows
        all={data?.items ?? []}
        more={!!data?.next}
        head={
          <>
            <th>Name</th>
            <th>Role</th>
            <th>Scope</th>
            <th>Expires</th>
            <LastHeadings />
          </>
        }
      >
        {(token) => (
          <tr key={token.name}>
            <NameCell name={token.name} own={isOwnToken(token, user) && "your token"} />
            <GrantCells of={token} />
            <td>{token.expires ? <TimeLeft until={token.expires} /> : "Never"}</td>
            <LastCells of={token} onRevoke={() => setRevoking(token)} />
          </tr>
        )}
      </Rows>
      <Command text="ecpctl token list" />
      {creating && (
        <Panel title="Create a token" dismiss="Cancel" close={() => setCreating(false)}>
          <TokenForm tenant={tenant} user={user} put={put} />
        </Panel>
      )}
      {revoking && (
        <RevokeDialog
          kind="token"
          name={revoking.name}
          warning={isOwnToken(revoking, user) && "You are signed in with this token, and will need another one."}
          revoke={() => revoke(revoking)}
          close={() => setRevoking(undefined)}
        >
          <p class="detail">
            Everything that uses this token immediately loses {describeGrant(revoking)}. This cannot be undone.
          </p>
          {revoking.role === "admin" && <p>Tokens and role bindings that were created with it stay valid.</p>}
        </RevokeDialog>
      )}
    </AccessSection>
  );
}

const hourMs = 3_600_000;

interface FormProps {
  tenant: string;
  user: Whoami;
  put: (name: string, body: object) => Promise<void>;
}

function TokenForm({ tenant, user, put }: FormProps) {
  const { draft, bind } = useDraft({ hours: "720" });

  async function findName(name: string, grant: Grant): Promise<NameInUse | undefined> {
    const { items } = await readTokens(`${listURL}&consistency=strong`);
    const existing = items.find((token) => token.name === name);
    if (!existing) return undefined;
    // Replacing it would sign the user out, and take the new value off the page.
    if (isOwnToken(existing, user)) {
      return { text: "You are signed in with the token of this name. Choose another name.", replaceable: false };
    }
    const refusal = otherTenantsName("token", existing, grant);
    if (refusal) return refusal;
    const text = `A token with this name has ${describeGrant(existing)}. Replacing it revokes its current value.`;
    return { text, replaceable: true };
  }

  async function create(name: string, grant: Grant) {
    const expires = draft.hours ? new Date(Date.now() + Number(draft.hours) * hourMs).toISOString() : undefined;
    await put(name, { ...grant, expires });
  }

  return (
    <GrantForm
      tenant={tenant}
      nameHint="Such as deploy-ci. History shows it as the author of changes."
      paths={["expires"]}
      findName={findName}
      create={create}
    >
      {(errors) => (
        <Field label="Expires" errors={errors}>
          {(control) => (
            <select {...control} {...bind("hours")}>
              <option value="1">In 1 hour</option>
              <option value="24">In 1 day</option>
              <option value="168">In 7 days</option>
              <option value="720">In 30 days</option>
              <option value="2160">In 90 days</option>
              <option value="8760">In 1 year</option>
              <option value="">Never</option>
            </select>
          )}
        </Field>
      )}
    </GrantForm>
  );
}
