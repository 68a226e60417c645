import assert from "node:assert/strict";
import { test } from "node:test";
import { draftOf, mergeDraft, patchOf } from "../src/sites/draft";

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
