import assert from "node:assert/strict";
import { test } from "node:test";
import { outcomeOf } from "../src/changes/outcome";
import type { Fleet, Revision, Rollout } from "../src/wire";

const time = "2027-01-01T00:00:00Z";
const fleet = { stable: 1 } as Fleet;

/** Returns what History says about revision 2. */
function describe(revision: Partial<Revision>, ...rollouts: Partial<Rollout>[]) {
  const { text, note } = outcomeOf(fleet, { revision: 2, ...revision } as Revision, rollouts as Rollout[]);
  return note ? `${text}, ${note}` : text;
}

function undone(cause: "rollback" | "revert"): Partial<Revision> {
  return { outcome: "undone", undone: { revision: 3, cause, reason: "", delivered: true } };
}

test("a change is not rolled back while some proxies still serve it", () => {
  const rollback: Partial<Rollout> = { from: 2, to: 3, state: "Paused" };
  assert.equal(describe(undone("rollback"), rollback), "Rolling back, being undone by revision 3");
  assert.equal(describe(undone("revert"), rollback), "Reverting, being undone by revision 3");
  assert.equal(describe(undone("rollback"), { ...rollback, spread: time }), "Rolled back, undone by revision 3");
});

test("a rollback is unfinished until the rollout that has superseded it has spread", () => {
  const superseded = { from: 2, to: 3, superseded_by: 4 };
  assert.match(describe(undone("rollback"), { from: 2, to: 4 }, superseded), /^Rolling back/);
  assert.match(describe(undone("rollback"), { from: 2, to: 4, spread: time }, superseded), /^Rolled back/);
});

test("a later rollout does not reopen a finished rollback", () => {
  assert.match(describe(undone("rollback"), { from: 3, to: 4 }), /^Rolled back/);
});

test("a retried revision keeps its failure until the retry is stable", () => {
  const aborted: Partial<Rollout> = { from: 1, to: 2, state: "Degraded", cause: "aborted", reverted: [2], ended: time };
  const retry = { from: 3, to: 4 };
  assert.equal(describe({ outcome: "pending" }, retry, aborted), "Aborted, retried by a later revision");
  assert.equal(describe({ outcome: "delivered" }, retry, aborted), "Aborted, retried by a later revision");
  assert.equal(describe({ outcome: "stable" }, retry, aborted), "Applied");
});

test("a revision that survives the failure of its rollout is still rolling out", () => {
  assert.equal(describe({ outcome: "pending" }, { from: 1, to: 3, state: "Degraded", reverted: [3] }), "Rolling out");
});
