// Follows each write to its outcome. If one fails, any page says why and offers its input.
import { signal } from "@preact/signals";
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { get, path, query } from "../client/api";
import { useData } from "../client/live";
import { address, go } from "../client/route";
import { allChanges } from "../components/diff";
import type { Changed, EndpointsWritten, FleetStatus, ProxyConfig, RejectionGroupList, SecretWritten } from "../wire";
import { getIfKept } from "./origins";

/** The input of a form, for a correction. */
export interface Submitted {
  /** The address of the form. */
  address: string;
  /** It may contain secrets, so it stays in memory. */
  input: unknown;
  /** The failed write whose input the form has started with. */
  corrects?: Write;
}

interface Followed {
  key: string;
  tenant: string;
  /** Absent if there is no input worth keeping. */
  form?: Submitted;
}

interface RevisionWrite extends Followed {
  fleet: string;
  revision: number;
}

/** A write of endpoints or a secret. It has no rollout, so nothing rolls it back. */
interface LiveWrite extends Followed {
  type: string;
  name: string;
  index: number;
}

type Write = RevisionWrite | LiveWrite;

/** Some writes never get an outcome, as in a fleet without proxies, so only this many of the newest writes are followed. */
const mostWrites = 20;

const writes = signal<Write[]>([]);

/** The write whose input the user has asked for, until its form opens. */
let reopened: Write | undefined;

function forget(write: Write) {
  writes.value = writes.value.filter((other) => other !== write);
}

function follow(write: Write) {
  const others = writes.value.filter((other) => other.key !== write.key && other !== write.form?.corrects);
  writes.value = [...others, write].slice(-mostWrites);
}

/** Follows the revision that a write has created, if any. */
export function followWrite(tenant: string, fleet: string, change: Changed | undefined, form?: Submitted) {
  if (!change || !allChanges(change).length) return;
  const { revision } = change;
  follow({ key: `revision ${revision} of ${fleet}`, tenant, fleet, revision, form });
}

/** Follows a write of endpoints or a secret, in place of an earlier one to the same name. */
export function followLiveWrite(written: EndpointsWritten | SecretWritten, form?: Submitted) {
  if (written.unchanged) return;
  const [type, name] = "service" in written ? ["endpoints", written.service] : ["secret", written.name];
  follow({ key: `${type} ${name}`, tenant: written.tenant, type, name, index: written.index, form });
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
  return writes.value.map((write) =>
    "revision" in write ? (
      <UndoneRevision key={write.key} write={write} />
    ) : (
      <RejectedLiveWrite key={`${write.key} ${write.index}`} write={write} />
    ),
  );
}

function UndoneRevision({ write }: { write: RevisionWrite }) {
  const { tenant, fleet, revision } = write;
  const { undone, isSettled } = useOutcome(tenant, fleet, revision);
  useEffect(() => {
    if (isSettled) forget(write);
  }, [isSettled]);

  if (!undone) return null;
  return (
    <FailedWrite write={write} title={`Your change to fleet ${fleet} was rolled back`} note={`Revision ${revision}`}>
      <p class="detail">
        {undone.cause === "rejected" ? "Envoy rejected its rollout" : "Its rollout ended"}: {undone.reason}
      </p>
    </FailedWrite>
  );
}

interface LiveOutcome {
  isReplaced?: boolean;
  /** Set while a proxy that rejects something of the same type has not responded to the write. */
  isPending?: boolean;
  rejection?: { proxy: string; detail: string };
}

/** The list of rejections does not name resources, so this inspects one proxy for each message. */
async function readLiveOutcome({ tenant, type, name, index }: LiveWrite, url: string): Promise<LiveOutcome> {
  const stored = await getIfKept<{ index: number }>(url);
  if (stored?.index !== index) return { isReplaced: true };
  const { items } = await get<RejectionGroupList>(query(path("tenants", tenant, "rejections"), { limit: 100 }));
  let isPending = false;
  for (const { proxy } of items.filter((group) => group.type === type)) {
    const config = await getIfKept<ProxyConfig>(`${path("tenants", tenant, "proxies", proxy, "config")}?content=false`);
    const types = config?.streams.flatMap((stream) => stream.types).filter((sent) => sent.type === type) ?? [];
    for (const { name: sentName, status, should, rejected } of types.flatMap((sent) => sent.resources)) {
      // A proxy that prefers nearby endpoints gets them under a name with a suffix.
      if (sentName.replace(/~prefer-(zone|region)$/, "") !== name) continue;
      if (rejected && rejected.version === should) return { rejection: { proxy, detail: rejected.detail } };
      isPending ||= status !== "synced";
    }
  }
  return { isPending };
}

function RejectedLiveWrite({ write }: { write: LiveWrite }) {
  const { tenant, type, name } = write;
  const { data } = useData(path("tenants", tenant, type === "secret" ? "secrets" : type, name), {
    kinds: /^(proxy_(rejected|recovered)|(endpoints|secret)_(put|deleted))$/,
    // Service discovery writes other endpoints all the time.
    when: ({ kind, data }) => kind.startsWith("proxy_") || (data.service ?? data.name) === name,
    read: (url) => readLiveOutcome(write, url),
    busy: (outcome) => !!outcome.isPending, // a proxy that repeats a message causes no event
  });
  useEffect(() => {
    if (data?.isReplaced) forget(write);
  }, [data?.isReplaced]);

  if (!data?.rejection) return null;
  const { proxy, detail } = data.rejection;
  return (
    <FailedWrite write={write} title={`Envoy rejected your change to ${type} ${name}`} note={`Proxy ${proxy}`}>
      <p class="detail">{detail}</p>
      <p>
        It is still stored. Correct it or roll it back, because a proxy loses the previous version when it restarts.
      </p>
    </FailedWrite>
  );
}

interface FailedProps {
  write: Write;
  title: string;
  note: string;
  children: ComponentChildren;
}

function FailedWrite({ write, title, note, children }: FailedProps) {
  const { form } = write;
  const reopen = (to: string) => {
    reopened = write;
    go(to);
  };
  return (
    <section class="card findings attention" role="alert" aria-label="Outcome of your change">
      <div class="row">
        <h2>{title}</h2>
        <small>{note}</small>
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
      {children}
    </section>
  );
}
