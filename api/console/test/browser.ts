// A browser with several tabs, and a node, as far as the session code uses them.
import { readFileSync } from "node:fs";
import type * as Session from "../src/session/session";

export const origin = "https://console.example";

/** The session code keeps its state in its module, so each tab evaluates the bundle that make has built. */
const sessionCode = readFileSync(`${__dirname}/../src/session/session.js`, "utf8");

class Storage extends Map<string, string> {
  getItem = (key: string) => this.get(key) ?? null;
  setItem = (key: string, value: string) => this.set(key, value);
  removeItem = (key: string) => this.delete(key);
}

interface Channel {
  name: string;
  onmessage?: (event: { data: unknown }) => void;
}

export interface Tab {
  session: typeof Session;
  storage: Storage;
  /** The address that the tab shows, or has left for. */
  url: URL;
  /** Unloads the page, and loads another in the same tab. */
  navigate(address: string): Promise<Tab>;
}

export class Browser {
  readonly localStorage = new Storage();
  /** The requests that the node has received. */
  readonly requests: { path: string; body: Record<string, string> }[] = [];
  /** The identity provider's page, as the node names it. */
  signInURL = "https://idp.example/authorize";
  /** Replaces the node's response to a request for tokens. */
  tokenResponse?: () => Response;

  private readonly channels = new Set<Channel>();
  private issued = 0;

  /** Opens a tab. Pass a copy of another tab's storage to duplicate that tab. */
  async open(address = "/", entries: Iterable<[string, string]> = []): Promise<Tab> {
    const events = new EventTarget();
    const opened: Channel[] = [];
    const storage = new Storage(entries);
    const url = new URL(address, origin);
    const go = (to: string) => {
      url.href = new URL(to, origin).href;
    };
    const module = { exports: {} as typeof Session };
    const globals = {
      module,
      sessionStorage: storage,
      localStorage: this.localStorage,
      document: { documentElement: { dataset: {} } },
      location: Object.assign(url, { assign: go }),
      history: { replaceState: (_state: unknown, _title: string, to: string) => go(to) },
      addEventListener: events.addEventListener.bind(events),
      dispatchEvent: events.dispatchEvent.bind(events),
      HashChangeEvent: Event,
      BroadcastChannel: this.channelClass(opened),
      fetch: async (path: string, init: { body: string }) => this.respond(path, JSON.parse(init.body)),
    };
    new Function(...Object.keys(globals), sessionCode)(...Object.values(globals));
    await module.exports.resume();

    const navigate = (to: string) => {
      events.dispatchEvent(new Event("pagehide"));
      for (const channel of opened) this.channels.delete(channel);
      return this.open(to, storage);
    };
    return { session: module.exports, storage, url, navigate };
  }

  private channelClass(opened: Channel[]) {
    const { channels } = this;
    return class {
      constructor(readonly name: string) {
        opened.push(this);
        channels.add(this);
      }

      postMessage(message: unknown) {
        const data = structuredClone(message);
        for (const other of channels) {
          if (other !== this && other.name === this.name) queueMicrotask(() => other.onmessage?.({ data }));
        }
      }
    };
  }

  private respond(path: string, body: Record<string, string>): Response {
    this.requests.push({ path, body });
    if (path.endsWith("/login/start")) return Response.json({ url: this.signInURL, state: "state", verifier: "proof" });
    if (path.endsWith("/logout")) return Response.json({});
    if (this.tokenResponse) return this.tokenResponse();
    this.issued++;
    return Response.json({ token: `token-${this.issued}`, refresh_token: `refresh-${this.issued}`, expires_in: 600 });
  }
}
