// Uploads a certificate with its private key, as a new secret or in place of an existing one.
import { useState } from "preact/hooks";
import { getIfKept } from "../changes/origins";
import { Refusal } from "../changes/refusal";
import { followLiveWrite } from "../changes/undone";
import { useWrite } from "../changes/write";
import { path, Problem, query, send } from "../client/api";
import { Remarks } from "../components/diff";
import { Field, TextFile, useDraft } from "../components/form";
import { Command, Panel, Trouble, word } from "../components/parts";
import { goAfterSave, link } from "../client/route";
import type { Secret, SecretWritten } from "../wire";

export function UploadButton({ tenant, name }: { tenant: string; name?: string }) {
  const [open, setOpen] = useState(false);
  const title = name ? "Replace certificate" : "Upload certificate";
  return (
    <>
      <div class="actions"><button type="button" class="main" onClick={() => setOpen(true)}>{title}</button></div>
      {open && <Panel title={title} dismiss="Cancel" close={() => setOpen(false)}><Upload tenant={tenant} fixed={name} done={() => setOpen(false)} /></Panel>}
    </>
  );
}

function Upload({ tenant, fixed, done }: { tenant: string; fixed?: string; done: () => void }) {
  const { draft, set, bind } = useDraft({ name: fixed ?? "", certificate_chain: "", private_key: "" });
  const name = draft.name.trim(), url = path("tenants", tenant, "secrets", name);
  const put = (options: { force: boolean; dry_run?: boolean; expect_version?: string }) => send<SecretWritten>("PUT", query(url, options), {
    tls_certificate: { certificate_chain: { inline_string: draft.certificate_chain }, private_key: { inline_string: draft.private_key } },
  });
  const write = useWrite(name && draft.certificate_chain && draft.private_key && JSON.stringify(draft), {
    preview: ({ force }) => Promise.all([put({ force, dry_run: true }), getIfKept<Secret>(url)]),
    write: async ([, replaced], { force }) => {
      const written = await put({ force, expect_version: replaced?.version ?? "none" });
      followLiveWrite(written); // without the input, which has a private key
      return written;
    },
    done: () => {
      done();
      goAfterSave(link(tenant, "secrets", name));
    },
  });
  const { preview: [written, replaces] = [], refusal } = write;
  const errors = refusal instanceof Problem ? refusal.errors : [];
  const isTaken = refusal instanceof Problem && refusal.code === "secret_taken"; // by fleets that the user cannot change
  const errorsOf = (field: string) => errors.filter((e) => e.path.includes(field)).map((e) => e.detail);
  const pem = (field: "certificate_chain" | "private_key", label: string, hint: string) => (
    <Field label={label} hint={hint} errors={errorsOf(field)}>
      {(control) => (
        <>
          <textarea {...control} {...bind(field)} rows={5} wrap="off" placeholder="-----BEGIN …" />
          <TextFile label={label} load={(text) => set(field, text)} />
        </>
      )}
    </Field>
  );
  return (
    <form class="form" onSubmit={write.apply}>
      {!fixed && <Field label="Secret name" hint="Sites and listeners refer to the certificate by this name.">{(control) => <input {...control} {...bind("name")} placeholder="shop.example.com" />}</Field>}
      {pem("certificate_chain", "Certificate chain", "PEM, with the server's certificate first.")}
      {pem("private_key", "Private key", "PEM, without a passphrase. It is stored encrypted and is never shown again.")}
      <Trouble error={write.failure} />
      <Refusal of={write} unforceable={isTaken} marked={errorsOf("certificate_chain").length + errorsOf("private_key").length > 0} />
      <div role="status">
        {written && <p>{written.unchanged ? "The secret already has this certificate." : replaces ? <>This replaces the secret <b>{name}</b> on all proxies that use it, immediately.</> : "The key matches the certificate."}</p>}
        <Remarks warnings={written?.warnings} notices={written?.notices} />
      </div>
      <div class="actions"><button class="main" disabled={!write.ready}>Upload</button></div>
      <Command text={`ecpctl secrets put ${word(name || "NAME")} --cert cert.pem --key key.pem`} />
    </form>
  );
}
