// Role bindings, which give roles to the users and groups of an identity provider.
import { useState } from "preact/hooks";
import { path, query, send } from "../client/api";
import { useData } from "../client/live";
import { Field, useDraft } from "../components/form";
import { Command, Panel, Trouble } from "../components/parts";
import { Rows } from "../components/rows";
import type { Binding, Grant, Whoami } from "../wire";
import { describeGrant, describeHolder, isOwnBinding, readBindings } from "./grant";
import { GrantForm, type NameInUse, otherTenantsName } from "./grantform";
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

const listURL = query(path("bindings"), { limit: 1000 });

export function Bindings({ tenant, user }: { tenant: string; user: Whoami }) {
  const { data, error, reload } = useData(listURL, { ...following, read: readBindings });
  const [creating, setCreating] = useState(false);
  const [revoking, setRevoking] = useState<Binding>();
  const [outcome, setOutcome] = useState<{ text: string }>();

  async function finish(text: string) {
    setCreating(false);
    setRevoking(undefined);
    setOutcome({ text });
    reload();
    await refreshRoles();
  }

  async function revoke({ name }: Binding) {
    await send("DELETE", path("bindings", name));
    await finish(`The binding ${name} was revoked.`);
  }

  const ownLoss =
    user.grants.filter((grant) => grant.role === "admin").length === 1 && revoking?.role === "admin"
      ? "It is your only admin role, so only another admin can give it back."
      : "You lose this role too, unless you also have it in another way.";
  return (
    <AccessSection
      title="Role bindings"
      about="For the users and groups of your identity provider. Bindings never apply to the tokens above."
      action="Create binding"
      onAction={() => setCreating(true)}
      outcome={outcome}
    >
      <Trouble error={error} />
      {data?.items.length === 0 && <p class="card hint">No role bindings yet.</p>}
      <Rows
        all={data?.items ?? []}
        more={!!data?.next}
        head={
          <>
            <th>Name</th>
            <th>Role</th>
            <th>Scope</th>
            <th>Granted to</th>
            <LastHeadings />
          </>
        }
      >
        {(binding) => (
          <tr key={binding.name}>
            <NameCell name={binding.name} own={isOwnBinding(binding, user) && "applies to you"} />
            <GrantCells of={binding} />
            <td class="detail">{describeHolder(binding)}</td>
            <LastCells of={binding} onRevoke={() => setRevoking(binding)} />
          </tr>
        )}
      </Rows>
      <Command text="ecpctl bindings list" />
      {creating && (
        <Panel title="Create a role binding" dismiss="Cancel" close={() => setCreating(false)}>
          <BindingForm tenant={tenant} user={user} done={(name) => finish(`The binding ${name} was saved.`)} />
        </Panel>
      )}
      {revoking && (
        <RevokeDialog
          kind="binding"
          name={revoking.name}
          warning={isOwnBinding(revoking, user) && ownLoss}
          revoke={() => revoke(revoking)}
          close={() => setRevoking(undefined)}
        >
          <p class="detail">
            This immediately takes {describeGrant(revoking)} from {describeHolder(revoking)}. Roles from other bindings,
            or from a token's own claims, remain.
          </p>
          {revoking.role === "admin" && <p>Tokens and role bindings that they have created stay valid.</p>}
        </RevokeDialog>
      )}
    </AccessSection>
  );
}

const holders = {
  group: { label: "Group name", hint: "As it appears in the groups claim of tokens." },
  email: { label: "Email address", hint: "Applies only if the identity provider marks the address as verified." },
  subject: { label: "Subject", hint: "The sub claim of the user's token, which is rarely an email address." },
};

function BindingForm({ tenant, user, done }: { tenant: string; user: Whoami; done: (name: string) => Promise<void> }) {
  const { draft, bind } = useDraft({ kind: "group", holder: "" });
  const { label, hint } = holders[draft.kind as keyof typeof holders];

  async function findName(name: string, grant: Grant): Promise<NameInUse | undefined> {
    const { items } = await readBindings(`${listURL}&consistency=strong`);
    const existing = items.find((binding) => binding.name === name);
    if (!existing) return undefined;
    const refusal = otherTenantsName("binding", existing, grant);
    if (refusal) return refusal;
    const gives = `A binding with this name gives ${describeGrant(existing)} to ${describeHolder(existing)}.`;
    const ends = isOwnBinding(existing, user) ? "This is your own access, and replacing it" : "Replacing it";
    return { text: `${gives} ${ends} ends that grant.`, replaceable: true };
  }

  async function create(name: string, grant: Grant) {
    await send("PUT", path("bindings", name), { ...grant, [draft.kind]: draft.holder.trim() });
    await done(name);
  }

  return (
    <GrantForm
      tenant={tenant}
      nameHint="Such as web-team. It must be unique in the whole cluster."
      paths={Object.keys(holders)}
      findName={findName}
      create={create}
    >
      {(errors) => (
        <>
          <Field label="Grant to">
            {(control) => (
              <select {...control} {...bind("kind")}>
                <option value="group">A group</option>
                <option value="email">A user, by email address</option>
                <option value="subject">A user or program, by subject</option>
              </select>
            )}
          </Field>
          <Field
            label={label}
            hint={draft.holder.includes("*") ? "* is not a wildcard: a binding matches exactly one name." : hint}
            errors={errors}
          >
            {(control) => <input {...control} {...bind("holder")} required />}
          </Field>
        </>
      )}
    </GrantForm>
  );
}
