// What a page shows follows the cluster: a WebSocket brings the tenant's events, and each page reads again
// what an event concerns.
import { signal } from "@preact/signals";
import { useEffect, useRef, useState } from "preact/hooks";
import { forget, get, Problem, saw } from "./api";
import { bearer, token } from "../session/session";
import type { Event } from "../wire";

const keptEvents = 500;

/** The tenant's newest events since the page was opened, newest first. */
export const events = signal<Event[]>([]);

/** The number of reads whose first response is still to come. */
export const firstReads = signal(0);

const listeners = new Set<(e?: Event) => void>();
let connected = false;

/** Follows a tenant's events until the returned function is called. */
export function follow(tenant: string): () => void {
  let socket: WebSocket | undefined, timer = 0, position = "", ended = false, pause = 500;
  events.value = [];
  const connect = async () => {
    const used = await bearer();
    if (ended) return;
    const since = position ? "&since=" + encodeURIComponent(position) : "";
    const protocols = ["ecp.events.v1"];
    if (used) protocols.push("ecp.bearer." + used);
    const url = `${location.origin.replace(/^http/, "ws")}/api/v1/ws?tenant=${encodeURIComponent(tenant)}${since}`;
    socket = new WebSocket(url, protocols);
    socket.onmessage = ({ data }) => {
      const message = JSON.parse(data) as Event & { position?: string };
      if (message.position) {
        position = message.position;
        if (!connected) listeners.forEach((f) => f());
        connected = true;
        pause = 500;
        return;
      }
      position = position.replace(/\d+$/, String(message.tenant_seq));
      saw(message.index);
      events.value = [message, ...events.value].slice(0, keptEvents);
      listeners.forEach((f) => f(message));
    };
    socket.onclose = ({ code }) => {
      if (ended) return;
      if (connected) listeners.forEach((f) => f()); // from now on they ask again and again
      connected = false;
      if (code === 4410) { forget(); position = ""; } // a restore, or the events are gone
      pause = Math.min(pause * 2, 10_000);
      timer = setTimeout(connect, pause);
    };
  };
  connect();
  return () => {
    ended = true;
    clearTimeout(timer);
    socket?.close();
    connected = false;
  };
}

export interface Data<T> { data?: T; error?: Problem; reload: () => void }

export interface Following<T> {
  /** Only events of this fleet matter. */
  fleet?: string;
  /** Only events of these kinds matter. */
  kinds?: RegExp;
  /** Only events for which it returns true matter. It also gets the latest data. */
  when?: (e: Event, data?: T) => boolean;
  /** Reads again after this many milliseconds, for data that changes without events. */
  every?: number;
  /** Reads the URL, where one request is not enough. Always the same function. */
  read?: (url: string, signal: AbortSignal) => Promise<T>;
  /** No event changes it. */
  once?: boolean;
  /** While it returns true, the page asks every second: acknowledgements are no events. */
  busy?: (data: T) => boolean;
}

/** Returns the minimum pause after a failed read, in milliseconds. Repeating a query that timed out keeps the database busy. */
function backoff(error: Problem, took: number): number {
  const requestExpired = error.code === "unavailable" && took >= 10_000;
  return error.code === "archive_unavailable" || requestExpired ? Math.max(5000, 5 * took) : 0;
}

/** Reads a URL, and again whenever it may have changed. "" reads nothing. */
export function useData<T>(url: string, { fleet, kinds, when, every, once, busy, read: request = get }: Following<T> = {}): Data<T> {
  const [state, setState] = useState<{ url: string; data?: T; error?: Problem }>({ url });
  const isBusy = useRef(busy);
  isBusy.current = busy;
  const [reload, setReload] = useState<() => void>(() => () => {});
  useEffect(() => {
    if (!url) return;
    const abort = new AbortController();
    let timer = 0, due = 0, began = 0, took = 0, notBefore = 0, reading = false, again = false, latest: T | undefined;
    const soon = (wanted: number) => {
      const pause = Math.max(wanted, notBefore - Date.now());
      if (timer && due <= Date.now() + pause) return;
      clearTimeout(timer);
      due = Date.now() + pause;
      timer = setTimeout(read, pause);
    };
    const read = async () => {
      timer = 0;
      if (reading || document.hidden) { again = true; return; }
      reading = true;
      began = Date.now();
      let pause = every ?? (connected || once ? 0 : 5000);
      try {
        const data = await request(url, abort.signal);
        if (abort.signal.aborted) return;
        setState({ url, data: latest = data });
        if (isBusy.current?.(data)) pause = 1000;
      } catch (error) {
        if (abort.signal.aborted) return;
        if (!(error instanceof Problem)) throw error;
        setState((old) => ({ url, data: old.url === url && (error.status === 0 || error.status >= 500) ? old.data : undefined, error }));
        if (error.status === 0 || error.status >= 500) pause = 1000;
        notBefore = Date.now() + backoff(error, Date.now() - began);
      } finally {
        reading = false;
        took = Date.now() - began;
      }
      if (again) pause = pause ? Math.min(pause, 300) : 300;
      again = false;
      if (pause) soon(pause);
    };
    const listener = (e?: Event) => { // many events are one reason to read, once a second; what takes long is read less often
      if (e && (fleet && e.fleet && e.fleet !== fleet || kinds && !kinds.test(e.kind) || when && !when(e, latest))) return;
      soon(Math.max(200, began + Math.max(1000, 5 * took) - Date.now()));
    };
    const visible = () => { if (!document.hidden && again) { again = false; soon(0); } };
    setReload(() => () => {
      notBefore = 0;
      soon(0);
    });
    if (!once) listeners.add(listener);
    document.addEventListener("visibilitychange", visible);
    firstReads.value++;
    read().finally(() => firstReads.value--);
    return () => {
      abort.abort();
      clearTimeout(timer);
      listeners.delete(listener);
      document.removeEventListener("visibilitychange", visible);
    };
  }, [url, token.value]);
  return state.url === url ? { ...state, reload } : { reload };
}
