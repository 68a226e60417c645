import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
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
