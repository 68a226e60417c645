// Follows each write of a form to its outcome. If the control plane undoes one, any page says why and offers its input.
import { signal } from "@preact/signals";
import { useEffect, useState } from "preact/hooks";
import { path, query } from "../client/api";
import { useData } from "../client/live";
import { address, go } from "../client/route";
import { allChanges } from "../components/diff";
import type { Changed, FleetStatus } from "../wire";

interface Write {
  tenant: string;
  fleet: string;
  revision: number;
  /** The address of the form. */
  form: string;
  /** It may contain secrets, so it stays in memory. It is absent if the form has none worth keeping. */
  input?: unknown;
}

/** A fleet without proxies never decides an outcome, so only this many of the newest writes are followed. */
const mostWrites = 20;

const writes = signal<Write[]>([]);

/** The write whose input the user has asked for, until its form opens. */
let reopened: Write | undefined;

function forget(write?: Write) {
  writes.value = writes.value.filter((other) => other !== write);
}

/**
 * Returns the input to start a form with if the user has asked for it again, and a function to call after
 * each write.
 */
export function useFollowedWrite<Input>(tenant: string) {
  const [form] = useState(address.peek());
  const [corrected] = useState(() => {
    const write = reopened?.form === form ? reopened : undefined;
    reopened = undefined;
    return write;
  });
  const follow = (fleet: string, change: Changed | undefined, input?: Input) => {
    if (!change || !allChanges(change).length) return;
    forget(corrected);
    writes.value = [...writes.value, { tenant, fleet, revision: change.revision, form, input }].slice(-mostWrites);
  };
  return { restored: corrected?.input as Input | undefined, follow };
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
  const { tenant, fleet, revision } = write;
  const url = query(path("tenants", tenant, "fleets", fleet, "status"), { revision });
  const { data } = useData<FleetStatus>(url, { fleet, kinds: /^(revision|rollout)_/ });
  const undone = data?.undone;
  const wasRequested = undone?.cause === "rollback" || undone?.cause === "revert";
  const isSettled = data?.outcome === "stable" || wasRequested;
  useEffect(() => {
    if (isSettled) forget(write);
  }, [isSettled]);

  if (!undone || wasRequested) return null;
  const reopen = () => {
    reopened = write;
    go(write.form);
  };
  return (
    <section class="card findings attention" role="alert" aria-label="Outcome of your change">
      <div class="row">
        <h2>Your change to fleet {fleet} was rolled back</h2>
        <small>Revision {revision}</small>
        <div class="actions">
          {!!write.input && address.value !== write.form && (
            <button type="button" onClick={reopen}>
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
