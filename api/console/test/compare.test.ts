import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { compare, type Line } from "../src/components/compare";

const printed = (lines: Line[]) => lines.map((line) => line.sign + line.text);
const without = (sign: Line["sign"], lines: Line[]) => lines.filter((l) => l.sign !== sign).map((l) => l.text);

/** The length of the longest common subsequence, by its definition. */
function commonLines(a: string[], b: string[]): number {
  if (!a.length || !b.length) return 0;
  if (a[0] === b[0]) return 1 + commonLines(a.slice(1), b.slice(1));
  return Math.max(commonLines(a.slice(1), b), commonLines(a, b.slice(1)));
}

test("the old line comes before the one that replaces it", () => {
  const lines = compare(["host: a", "port: 80", "tls: off"], ["host: a", "port: 443", "tls: off"]);
  assert.deepEqual(printed(lines), [" host: a", "-port: 80", "+port: 443", " tls: off"]);
});

test("a diff contains both texts, and marks as few lines as possible", () => {
  const text = fc.array(fc.constantFrom("a", "b", "c", ""), { maxLength: 8 });
  const property = fc.property(text, text, (before, after) => {
    const lines = compare(before, after);
    assert.deepEqual(without("+", lines), before);
    assert.deepEqual(without("-", lines), after);
    assert.equal(lines.filter((line) => line.sign === " ").length, commonLines(before, after));
  });
  fc.assert(property, { seed: 1, numRuns: 2000 });
});

/** Returns the YAML of some endpoints. `changed` selects those that get another port. */
function endpoints(length: number, changed = (_: number) => false): string[] {
  return Array.from({ length }, (_, i) => [
    "  - endpoint:",
    "      address:",
    "        socket_address:",
    `          address: 10.0.${i >> 8}.${i & 255}`,
    `          port_value: ${changed(i) ? 9090 : 8080}`,
  ]).flat();
}

const countMarked = (lines: Line[]) => lines.filter((line) => line.sign !== " ").length;

test("distant changes mark only their lines", () => {
  const after = endpoints(420, (i) => i === 0 || i === 419);
  assert.equal(countMarked(compare(endpoints(420), after)), 4);
});

test("a large insertion marks only its lines", () => {
  const after = endpoints(10_000);
  const before = [...after.slice(0, 500), ...after.slice(-500)];
  assert.equal(countMarked(compare(before, after)), after.length - before.length);
});

const long = Array.from({ length: 200_000 }, (_, i) => `line ${i}`);

test("one changed line of a long text stays one line", () => {
  const changed = compare(long, long.with(1000, "new")).filter((line) => line.sign !== " ");
  assert.deepEqual(printed(changed), ["-line 1000", "+new"]);
});

test("long texts that differ throughout lose no line", () => {
  const after = long.toReversed();
  const lines = compare(long, after);
  assert.deepEqual(without("+", lines), long);
  assert.deepEqual(without("-", lines), after);
});
