// Compares two texts line by line.

import { diffArrays } from "diff";

/** A line that both texts have, or that was added or removed. */
export interface Line {
  sign: " " | "+" | "-";
  text: string;
}

/** Limits the time for which a large change blocks the page. */
const timeoutMs = 1000;

const kept = (text: string): Line => ({ sign: " ", text });
const added = (text: string): Line => ({ sign: "+", text });
const removed = (text: string): Line => ({ sign: "-", text });

/** Returns the lines of both texts. A line that they share appears once. */
export function compare(before: string[], after: string[]): Line[] {
  // Without the common start and end, a large insertion needs no search.
  const shorter = Math.min(before.length, after.length);
  let start = 0;
  while (start < shorter && before[start] === after[start]) start++;
  let end = 0;
  while (start + end < shorter && before.at(-1 - end) === after.at(-1 - end)) end++;

  return [
    ...before.slice(0, start).map(kept),
    ...align(before.slice(start, before.length - end), after.slice(start, after.length - end)),
    ...before.slice(before.length - end).map(kept),
  ];
}

/** Keeps the longest common subsequence of the lines, or no line if that takes too long. */
function align(before: string[], after: string[]): Line[] {
  const changes = diffArrays(before, after, { timeout: timeoutMs });
  if (!changes) return [...before.map(removed), ...after.map(added)];
  return changes.flatMap((change) => {
    if (change.added) return change.value.map(added);
    return change.value.map(change.removed ? removed : kept);
  });
}

/** Compares two values as JSON. The node always writes the fields of an object in the same order. */
export function isSame(a: unknown, b: unknown): boolean {
  return JSON.stringify(a) === JSON.stringify(b);
}
