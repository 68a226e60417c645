import assert from "node:assert/strict";
import { test } from "node:test";
import { type Draft, draftOf, mergeDraft, patchOf } from "../src/sites/draft";
import type { SiteSpec } from "../src/wire";

const stored = draftOf("shop.test", "edge", { targets: ["10.0.0.1:80"] });
const theirs = draftOf("shop.test", "edge", { service: "web" });

test("edited targets survive a colleague's switch to a service", () => {
  const merged = mergeDraft({ ...stored, targets: "10.0.0.2:80" }, stored, theirs);
  assert.deepEqual(patchOf(merged, theirs, false).targets, ["10.0.0.2:80"]);
});

test("another edit keeps the colleague's service", () => {
  const merged = mergeDraft({ ...stored, rate_limit: "10/s" }, stored, theirs);
  assert.deepEqual(JSON.parse(JSON.stringify(patchOf(merged, theirs, false))), { rate_limit: "10/s" });
});

const provider = { oidc_issuer: "https://idp.test", oidc_client_id: "shop", oidc_allow: ["ann@shop.test"] };
const site = (spec: SiteSpec) => draftOf("shop.test", "edge", { targets: ["10.0.0.1:80"], ...spec });

/** Returns the patch that follows "Continue with mine". */
function patchAfterMerge(before: Draft, edits: Partial<Draft>, newer: Draft) {
  const merged = mergeDraft({ ...before, ...edits }, before, newer);
  return JSON.parse(JSON.stringify(patchOf(merged, newer, false)));
}

test("an added user survives a colleague's removal of the login", () => {
  const patch = patchAfterMerge(site({ basic_auth_user: ["ann"] }), { basic_auth_user: "ann, bob" }, stored);
  assert.deepEqual(patch, { basic_auth_user: ["ann", "bob"] });
});

test("an edited login returns with its other fields", () => {
  const patch = patchAfterMerge(site(provider), { oidc_allow: "bob@shop.test" }, site({ basic_auth_user: ["ann"] }));
  assert.deepEqual(patch, { ...provider, oidc_allow: ["bob@shop.test"], oidc_client_secret: "", basic_auth: null });
});

test("an edit that also fits the colleague's login keeps that login", () => {
  const before = site({ auth_url: "http://auth.test/a" });
  const patch = patchAfterMerge(before, { forward_auth_header: "User" }, site({ forward_auth: "http://auth.test/b" }));
  assert.deepEqual(patch, { forward_auth_header: ["User"] });
});

test("an edited certificate survives a colleague's switch to an automatic one", () => {
  const before = site({ tls: { mode: "secret", secret: "old" } });
  const patch = patchAfterMerge(before, { "tls.secret": "new" }, site({ tls: { mode: "auto" } }));
  assert.deepEqual(patch, { tls: { mode: "secret", secret: "new" } });
});
