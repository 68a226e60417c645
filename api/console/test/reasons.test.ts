import assert from "node:assert/strict";
import { test } from "node:test";
import { isAccepted } from "../src/changes/reasons";
import type { FieldError } from "../src/wire";

const finding = (code: FieldError["code"], detail: string): FieldError => ({ code, path: "", detail });

const login = finding("protection_removed", "shop / loses its login");
const traffic = finding("traffic_removed", "shop /api has served 20 requests");

test("a finding stays accepted if only its measurements differ", () => {
  assert.ok(isAccepted([login, finding("traffic_removed", "shop /api has served 25 requests")], [login, traffic]));
});

test("a finding that has ended, or a note that refuses nothing, needs no confirmation", () => {
  assert.ok(isAccepted([login, finding("backend_failing", "one address fails")], [login, traffic]));
});

test("a further finding or another protection needs a confirmation", () => {
  assert.ok(!isAccepted([traffic, finding("traffic_removed", "shop /admin has served 20 requests")], [traffic]));
  assert.ok(!isAccepted([finding("protection_removed", "blog / loses its login")], [login]));
  assert.ok(!isAccepted([login, finding("backend_unreachable", "the connection was refused")], [login]));
});
