// Notices that somebody else has changed the object in a form, and lets the user decide.
import { useRef, useState } from "preact/hooks";
import { isSame } from "../components/compare";
import { TextDiff } from "../components/diff";

/** The state of an object that the edits in a form are based on. `undefined` means that it does not exist. */
export interface Base<T> {
  value?: T;
  /** The state at the last check. */
  latest?: T;
  conflicts: boolean;
  /** Reads the object again, and fails if it has changed. */
  check: () => Promise<void>;
  /** Bases the edits on the latest state. */
  advance: () => void;
}

/** A form that has loaded nothing has no `read`, and never conflicts. */
export function useBase<T>(loaded?: T, read?: () => Promise<T | undefined>): Base<T> {
  const [value, setValue] = useState(loaded);
  const [latest, setLatest] = useState(loaded);
  const checks = useRef(0);
  async function check() {
    const number = ++checks.current;
    const now = await read?.();
    if (number === checks.current) setLatest(now); // responses can arrive out of order
    if (!isSame(now, value)) throw new Error("Nothing was saved, because somebody else made a change first.");
  }
  return { value, latest, conflicts: !isSame(value, latest), check, advance: () => setValue(latest) };
}

interface Props<T> {
  /** Such as "this site". */
  name: string;
  base: Base<T>;
  /** Writes a state in the format of `mine`. */
  show: (state?: T) => string;
  mine: string;
  /** Set if the user's own write may have made the other version. */
  unconfirmed: boolean;
  /** Replaces the user's edits with the other version. */
  discard: (theirs: T) => void;
  /** Adapts the user's edits to the other version. Without it, they replace that version as a whole. */
  merge?: (theirs?: T) => void;
}

/** Neither choice writes anything: the form previews the result first. */
export function Conflict<T>({ name, base, show, mine, unconfirmed, discard, merge }: Props<T>) {
  if (!base.conflicts) return null;
  const theirs = base.latest;
  const before = show(base.value);
  const choose = (resolve: () => void) => () => {
    resolve();
    base.advance();
  };
  const effect = merge ? "your values replace theirs only in the fields that you changed" : "your text replaces theirs";
  const headline = unconfirmed
    ? `The stored version of ${name} has changed, possibly by your own Apply, which got no response.`
    : `Somebody else ${theirs ? "changed" : "deleted"} ${name} while you were editing.`;
  return (
    <section class="callout warning" aria-label="Conflict">
      <p role="alert">
        <b>{headline}</b> If you continue, {theirs ? effect : "Apply creates it again, as this form shows it"}.
      </p>
      {theirs && (
        <>
          <h3>{unconfirmed ? "Stored change" : "Their change"}</h3>
          <TextDiff before={before} after={show(theirs)} same="It affects only settings that this form cannot show." />
        </>
      )}
      <h3>Your change</h3>
      <TextDiff before={before} after={mine} same="You have changed nothing yet." />
      <div class="actions">
        {theirs && (
          <button type="button" onClick={choose(() => discard(theirs))}>
            {unconfirmed ? "Use the stored version" : "Use their version"}
          </button>
        )}
        <button type="button" onClick={choose(() => merge?.(theirs))}>
          Continue with mine
        </button>
      </div>
    </section>
  );
}
