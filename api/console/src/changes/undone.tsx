// Follows each write to its outcome. If the control plane undoes one, any page says why and offers its input.
import { signal } from "@preact/signals";
import { useEffect, useState } from "preact/hooks";
import { path, query } from "../client/api";
import { useData } from "../client/live";
import { address, go } from "../client/route";
import { allChanges } from "../components/diff";
import type { Changed, FleetStatus } from "../wire";

/** The input of a form, for a correction. */
export interface Submitted {
  /** The address of the form. */
  address: string;
  /** It may contain secrets, so it stays in memory. */
  input: unknown;
  /** The undone write whose input the form has started with. */
  corrects?: Write;
}

interface Write {
  tenant: string;
  fleet: string;
  revision: number;
  /** Absent if there is no input worth keeping. */
  form?: Submitted;
}

/** A fleet without proxies never decides an outcome, so only this many of the newest writes are followed. */
const mostWrites = 20;

const writes = signal<Write[]>([]);

/** The write whose input the user has asked for, until its form opens. */
let reopened: Write | undefined;

function forget(write?: Write) {
  writes.value = writes.value.filter((other) => other !== write);
}

/** Follows the revision that a write has created, if any. */
export function followWrite(tenant: string, fleet: string, change: Changed | undefined, form?: Submitted) {
  if (!change || !allChanges(change).length) return;
  forget(form?.corrects);
  writes.value = [...writes.value, { tenant, fleet, revision: change.revision, form }].slice(-mostWrites);
}

/** Returns the input to start a form with if the user has asked for it again. `submitted` is for followWrite. */
export function useRestoredInput<Input>() {
  const [opened] = useState(address.peek());
  const [corrects] = useState(() => {
    const write = reopened?.form?.address === opened ? reopened : undefined;
    reopened = undefined;
    return write;
  });
  const submitted = (input: Input): Submitted => ({ address: opened, input, corrects });
  return { restored: corrects?.form?.input as Input | undefined, submitted };
}

/** Watches a revision. `undone` is set only if it has failed, and not if somebody has reverted it. */
export function useOutcome(tenant: string, fleet: string, revision?: number) {
  const url = revision ? query(path("tenants", tenant, "fleets", fleet, "status"), { revision }) : "";
  const { data } = useData<FleetStatus>(url, { fleet, kinds: /^(revision|rollout)_/ });
  const wasRequested = data?.undone?.cause === "rollback" || data?.undone?.cause === "revert";
  return { undone: wasRequested ? undefined : data?.undone, isSettled: data?.outcome === "stable" || wasRequested };
}

export function UndoneWrites() {
  useEffect(
    () => () => {
      // They are not for the next tenant or user.
      writes.value = [];
      reopened = undefined;
    },
    [],
  );
  return writes.value.map((write) => <UndoneWrite key={`${write.fleet} ${write.revision}`} write={write} />);
}

function UndoneWrite({ write }: { write: Write }) {
  const { tenant, fleet, revision, form } = write;
  const { undone, isSettled } = useOutcome(tenant, fleet, revision);
  useEffect(() => {
    if (isSettled) forget(write);
  }, [isSettled]);

  if (!undone) return null;
  const reopen = (to: string) => {
    reopened = write;
    go(to);
  };
  return (
    <section class="card findings attention" role="alert" aria-label="Outcome of your change">
      <div class="row">
        <h2>Your change to fleet {fleet} was rolled back</h2>
        <small>Revision {revision}</small>
        <div class="actions">
          {form && address.value !== form.address && (
            <button type="button" onClick={() => reopen(form.address)}>
              Edit my input
            </button>
          )}
          <button type="button" onClick={() => forget(write)}>
            Dismiss
          </button>
        </div>
      </div>
      <p class="detail">
        {undone.cause === "rejected" ? "Envoy rejected its rollout" : "Its rollout ended"}: {undone.reason}
      </p>
    </section>
  );
}
