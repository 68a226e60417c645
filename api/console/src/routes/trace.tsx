// The URL box of the route map, and the explanation of a request.
import { useEffect, useState } from "preact/hooks";
import { path, query, send } from "../client/api";
import { shareOf } from "./branches";
import { Advice, figure } from "../components/health";
import { useData, type Data } from "../client/live";
import { backendName } from "../fleets/names";
import { Badge, Command, count, Trouble, word } from "../components/parts";
import { parameters, setParameter } from "../client/route";
import type { Explanation } from "../wire";

const methods = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"];

/** The request to explain is in the page's address, so that a link highlights the same path. */
function traced() {
  const [url, method, header] = ["url", "method", "header"].map((name) => parameters.value.get(name) ?? "") as [string, string, string];
  return { url, method, header };
}

// useData identifies a read by a URL, so the request's body travels as that URL's query.
function explain(url: string): Promise<Explanation> {
  const [base, search] = url.split("?"), { header, ...request } = Object.fromEntries(new URLSearchParams(search));
  const [, name, value] = /^([^:]*):?(.*)$/.exec(header ?? "")!;
  return send("POST", base!, { ...request, headers: header ? { [name!.trim()]: value!.trim() } : undefined });
}

export function useTrace(tenant: string, fleet: string): Data<Explanation> {
  const request = traced();
  return useData(request.url && query(path("tenants", tenant, "fleets", fleet, "explain"), request), { fleet, kinds: /^(revision|rollout|endpoints|secret)_/, read: explain });
}

/** scheme completes a URL that has none. */
export function TraceForm({ scheme }: { scheme: string }) {
  const now = traced(), [draft, setDraft] = useState(now);
  useEffect(() => setDraft(now), [now.url, now.method, now.header]);
  const trace = (request: typeof now) => Object.entries(request).forEach(([name, value]) => setParameter(name, value));
  const submit = (e: Event) => {
    e.preventDefault();
    const url = draft.url.trim();
    trace({ ...draft, url: !url || url.includes("://") ? url : `${scheme}://${url}` });
  };
  const field = (name: keyof typeof now) => ({
    name, value: draft[name], onInput: (e: Event) => setDraft({ ...draft, [name]: (e.currentTarget as HTMLInputElement).value }),
  });
  return (
    <form class="trace" aria-label="Trace a request" onSubmit={submit}>
      <select aria-label="Method" {...field("method")}>{methods.map((m) => <option key={m} value={m === "GET" ? "" : m}>{m}</option>)}</select>
      <input aria-label="URL to trace" placeholder="https://shop.example.com/api" spellcheck={false} autocomplete="off" {...field("url")} />
      <input aria-label="Request header" placeholder="Header: value" spellcheck={false} autocomplete="off" {...field("header")} />
      <button>Trace</button>
      {now.url && <button type="button" class="quiet" onClick={() => trace({ url: "", method: "", header: "" })}>Clear</button>}
    </form>
  );
}

function outcome(x: Explanation): string {
  switch (x.outcome) {
    case "forward": return "Forwarded to " + x.backends!.map((b) => `${backendName(b.cluster)} ${shareOf(b, x.backends!)}`.trim()).join(", ") + (x.path ? ` as ${x.path}` : "");
    case "redirect": return `Redirected with ${x.status} to ${x.location}`;
    case "respond": return `Envoy responds with ${x.status}: ${x.detail}`;
    case "no_listener": return `No listener: ${x.detail}`;
    case "no_route": return `No route${x.status ? ` (${x.status})` : ""}: ${x.detail}`;
    case "unknown": return `Unknown: ${x.detail}`;
  }
}

export function TraceResult({ fleet, trace: { data: x, error } }: { fleet: string; trace: Data<Explanation> }) {
  const { url, method, header } = traced();
  const notes = [
    ...(x?.other_responses ?? []).map((r) => `${figure(r.percent)}% of such requests get status ${r.status}`),
    ...(x?.policy_features ?? []).map((f) => `${f.policy}, ${f.name}: ${f.summary}`),
    ...(x?.filters ? [`these filters may reject or reroute the request: ${x.filters.join(", ")}`] : []), ...(x?.notes ?? []),
  ];
  return (
    <div role="status" class={x || error ? "" : "unseen"}>
      <Trouble error={error} />
      {x && (
        <div class="card note traced">
          <p class="detail"><b>{outcome(x)}</b></p>
          {x.warnings?.map((text) => <p><Badge state="absent">Warning</Badge> <Advice text={text} /></p>)}
          {notes.map((text) => <p class="hint"><Advice text={text} /></p>)}
          {x.skipped && (
            <details>
              <summary>{count(x.skipped.length + (x.more_skipped ?? 0), "earlier route does", "earlier routes do")} not match</summary>
              {x.skipped.map((s) => <p class="detail"><code>{s.route}</code>: {s.reason}</p>)}
            </details>
          )}
          <Command text={`ecpctl explain --fleet ${word(fleet)}${method && ` -X ${word(method)}`}${header && ` -H ${word(header)}`} ${word(url)}`} />
        </div>
      )}
    </div>
  );
}
