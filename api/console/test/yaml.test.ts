import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { parse } from "yaml";
import { toYAML } from "../src/components/yaml";

/** The versions of YAML disagree on which plain words are booleans and numbers. */
function assertReadBack(value: unknown) {
  const text = toYAML(value);
  for (const version of ["1.1", "1.2"] as const) {
    const read: unknown = parse(text, { version });
    assert.equal(JSON.stringify(read), JSON.stringify(value), `YAML ${version} misreads ${text}`);
  }
}

test("a resource is written in block style, with quotes only where they are needed", () => {
  const resource = {
    name: "web",
    timeout: "5s",
    hosts: [{ address: "web.internal:80", weight: 2 }, {}],
    matrix: [[true, null], []],
    absent: undefined,
  };
  const expected = [
    "name: web",
    'timeout: "5s"',
    "hosts:",
    "  - address: web.internal:80",
    "    weight: 2",
    "  - {}",
    "matrix:",
    "  - - true",
    "    - null",
    "  - []",
  ];
  assert.equal(toYAML(resource), `${expected.join("\n")}\n`);
});

test("a text that looks like another type or like syntax stays a text", () => {
  const types = ["no", "ON", "y", "Null", "~", "", "007", "1e3", "0x1F", "_1", "1:30", ".inf", "2001-02-03"];
  const syntax = ["a: b", "a #b", "a:", "- a", "*a", "&a", "!a", "{a}", "[a", "|", "---", "<<", " a", "a ", "a\nb\n"];
  for (const text of [...types, ...syntax]) assertReadBack({ [text]: [text] });
});

test("every JSON value is read back unchanged", () => {
  const property = fc.property(fc.jsonValue({ stringUnit: "grapheme" }), assertReadBack);
  fc.assert(property, { seed: 1, numRuns: 500 });
});

test("characters that YAML forbids or takes for line breaks are escaped", () => {
  for (const character of ["\u0000", "\u007f", "\u0085", "\u009f", "\u2028", "\u2029", "\ufeff", "\uffff"]) {
    assert.match(toYAML(`a${character}b`), /^"a\\u[0-9a-f]{4}b"\n$/);
    assertReadBack(`a${character}b`);
  }
});
