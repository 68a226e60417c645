// The page that edits the endpoints of a service.
import { useState } from "preact/hooks";
import { Conflict, useBase } from "../changes/conflict";
import { ifKept } from "../changes/origins";
import { Question, Refusal } from "../changes/refusal";
import { followLiveWrite, useRestoredInput } from "../changes/undone";
import { type Overrides, useWrite } from "../changes/write";
import { get, path, query, send } from "../client/api";
import { useData } from "../client/live";
import { goAfterSave, link } from "../client/route";
import { useUnsaved } from "../client/unsaved";
import { Remarks, TextDiff } from "../components/diff";
import { Editor } from "../components/editor";
import { Command, Trouble, useTitle, word } from "../components/parts";
import { toYAML } from "../components/yaml";
import type { Endpoints, EndpointsWritten } from "../wire";

interface Stored {
  version: string;
  yaml: string;
  editable: boolean;
}

/** The API returns discovered endpoints together with manual ones, so saving them would freeze them. */
export function isEditable({ parts }: Endpoints): boolean {
  return !parts?.some((part) => part.source);
}

async function readStored(url: string): Promise<Stored> {
  const endpoints = await get<Endpoints>(url);
  return { version: endpoints.version, yaml: toYAML(endpoints.resource), editable: isEditable(endpoints) };
}

export function EditService({ tenant, name }: { tenant: string; name: string }) {
  useTitle(`Edit ${name}`);
  const url = path("tenants", tenant, "endpoints", name);
  const page = link(tenant, "services", name);
  const { data, error } = useData(url, { once: true, read: readStored });
  return (
    <main>
      <h1>
        Edit <a href={page}>{name}</a>
      </h1>
      <Trouble error={error} />
      {data && <EndpointsForm url={url} loaded={data} page={page} />}
      <Command text={`ecpctl endpoints put ${word(name)} HOST:PORT`} />
    </main>
  );
}

function EndpointsForm({ url, loaded, page }: { url: string; loaded: Stored; page: string }) {
  const base = useBase(loaded, () => ifKept(readStored(url)));
  const { restored, submitted } = useRestoredInput<string>();
  const [text, setText] = useState(restored ?? loaded.yaml);
  const before = base.value?.yaml ?? "";
  const version = base.value?.version ?? "none";
  useUnsaved(text !== before);

  const put = (options: Overrides & { dry_run?: boolean }) =>
    send<EndpointsWritten>("PUT", query(url, { ...options, expect_version: version }), text);
  const isDiscovered = base.value?.editable === false;
  const request = text !== before && !base.conflicts && !isDiscovered ? `${version} ${text}` : "";
  const write = useWrite(request, {
    preview: (overrides) => put({ ...overrides, dry_run: true }).finally(base.check),
    write: async (_, overrides) => {
      const written = await put(overrides);
      followLiveWrite(written, submitted(text));
      return written;
    },
    done: () => goAfterSave(page),
  });
  const result = write.preview;
  return (
    <form class="form" onSubmit={write.apply}>
      <p class="hint">
        Endpoints have no rollout: every proxy that uses this service gets them immediately. Before saving, one proxy
        probes the new addresses.
      </p>
      {isDiscovered && (
        <p class="callout warning" role="alert">
          A source discovers these endpoints, so they cannot be edited here.
        </p>
      )}
      <Editor label="Endpoints as YAML" text={text} mistakes={[]} onText={setText} />
      <Conflict
        name="these endpoints"
        base={base}
        show={(stored) => stored?.yaml ?? ""}
        mine={text}
        unconfirmed={write.unconfirmed}
        discard={(theirs) => setText(theirs.yaml)}
      />
      <Refusal of={write} />
      {result && (
        <section class="card" aria-label="Preview">
          <h2>Preview</h2>
          {result.unchanged ? <p>No differences.</p> : <TextDiff before={before} after={text} same="No differences." />}
          <Remarks warnings={result.warnings} notices={result.notices} />
        </section>
      )}
      <Trouble error={write.failure} />
      <Question of={write} />
      <div class="actions">
        <button type="submit" class="main" disabled={!write.ready || result?.unchanged}>
          Apply
        </button>
      </div>
    </form>
  );
}
