import assert from "node:assert/strict";
import { test } from "node:test";
import { isAccepted } from "../src/changes/reasons";
import type { FieldError } from "../src/wire";

const finding = (code: FieldError["code"], detail: string): FieldError => ({ code, path: "", detail });

const login = finding("protection_removed", "shop / loses its login");
const removal = (rule: string, requests: number) =>
  finding("traffic_removed", `the change removes ${rule}, which has served ${requests} requests in the last 30 s`);
const traffic = removal("shop /api", 20);
const backend = (rule: string, proxy: string) =>
  finding("backend_unreachable", `${rule}: 10.0.0.7:80 refused the connection from proxy ${proxy}`);

test("a finding stays accepted if only its measurements differ", () => {
  assert.ok(isAccepted([login, removal("shop /api", 25)], [login, traffic]));
  assert.ok(isAccepted([backend("shop /", "edge-2")], [backend("shop /", "edge-1")]));
});

test("a finding that has ended, or a note that refuses nothing, needs no confirmation", () => {
  assert.ok(isAccepted([login, finding("backend_failing", "one address fails")], [login, traffic]));
});

test("a further finding or another protection needs a confirmation", () => {
  assert.ok(!isAccepted([traffic, removal("shop /admin", 20)], [traffic]));
  assert.ok(!isAccepted([finding("protection_removed", "blog / loses its login")], [login]));
  assert.ok(!isAccepted([login, backend("shop /", "edge-1")], [login]));
});

test("a finding about another rule needs a confirmation, even if the accepted one has ended", () => {
  assert.ok(!isAccepted([removal("shop /admin", 20)], [traffic]));
  assert.ok(!isAccepted([backend("blog /", "edge-1")], [backend("shop /", "edge-1")]));
});
