// Follows a form's write to its outcome. If the control plane undoes it, any page says why and offers the input again.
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
  /** It may contain secrets, so it stays in memory. */
  input: unknown;
}

const lastWrite = signal<Write | undefined>(undefined);

/** The write whose input the user has asked for, until its form opens. */
let reopened: Write | undefined;

function forget() {
  lastWrite.value = undefined;
  reopened = undefined;
}

/**
 * Returns the input to start a form with if the user has asked for it again, and a function to call after
 * each write.
 */
export function useFollowedWrite<Input>(tenant: string) {
  const [form] = useState(address.peek());
  const [restored] = useState(() => {
    const input = reopened?.form === form ? (reopened.input as Input) : undefined;
    reopened = undefined;
    return input;
  });
  const follow = (fleet: string, change: Changed | undefined, input: Input) => {
    if (change && allChanges(change).length)
      lastWrite.value = { tenant, fleet, revision: change.revision, form, input };
  };
  return { restored, follow };
}

export function UndoneWrite() {
  const write = lastWrite.value;
  const url =
    write && query(path("tenants", write.tenant, "fleets", write.fleet, "status"), { revision: write.revision });
  const { data } = useData<FleetStatus>(url ?? "", { fleet: write?.fleet, kinds: /^(revision|rollout)_/ });
  useEffect(() => forget, []); // it is not for the next tenant or user
  useEffect(() => {
    if (data?.outcome === "stable") forget();
  }, [data?.outcome]);

  const undone = data?.undone;
  const wasRequested = undone?.cause === "rollback" || undone?.cause === "revert";
  if (!write || !undone || wasRequested) return null;
  const reopen = () => {
    reopened = write;
    go(write.form);
  };
  return (
    <section class="card findings attention" role="alert" aria-label="Outcome of your change">
      <div class="row">
        <h2>Your change to fleet {write.fleet} was rolled back</h2>
        <div class="actions">
          {address.value !== write.form && (
            <button type="button" onClick={reopen}>
              Edit my input
            </button>
          )}
          <button type="button" onClick={forget}>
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
