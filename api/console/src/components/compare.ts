// Compares two texts line by line.

/** A line that both texts have, or that was added or removed. */
export interface Line {
  sign: " " | "+" | "-";
  text: string;
}

/** Limits the table of `align`, and with it the time for which a large change blocks the page. */
const maxCells = 4_000_000;

const kept = (text: string): Line => ({ sign: " ", text });
const added = (text: string): Line => ({ sign: "+", text });
const removed = (text: string): Line => ({ sign: "-", text });

/** Returns the lines of both texts. A line that they share appears once. */
export function compare(before: string[], after: string[]): Line[] {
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

/** Keeps the longest common subsequence of the lines, or no line if the texts are too long. */
function align(before: string[], after: string[]): Line[] {
  if (before.length * after.length > maxCells) return [...before.map(removed), ...after.map(added)];

  const longest = commonLengths(before, after);
  const lines: Line[] = [];
  let next = 0;
  before.forEach((text, i) => {
    const first = next;
    while (next < after.length && after[next] !== text && longest(i + 1, next) < longest(i, next + 1)) next++;
    for (const skipped of after.slice(first, next)) lines.push(added(skipped));
    if (after[next] === text) {
      lines.push(kept(text));
      next++;
    } else {
      lines.push(removed(text));
    }
  });
  return [...lines, ...after.slice(next).map(added)];
}

/** Returns the length of the longest common subsequence of `before` from line i and `after` from line j. */
function commonLengths(before: string[], after: string[]): (i: number, j: number) => number {
  const width = after.length + 1;
  const table = new Uint32Array((before.length + 1) * width);
  const longest = (i: number, j: number) => table[i * width + j];
  for (let i = before.length - 1; i >= 0; i--) {
    for (let j = after.length - 1; j >= 0; j--) {
      const same = before[i] === after[j];
      table[i * width + j] = same ? longest(i + 1, j + 1) + 1 : Math.max(longest(i + 1, j), longest(i, j + 1));
    }
  }
  return longest;
}
