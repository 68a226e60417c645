// Stops a list that refreshes, on request and while somebody is working in it.
import { Pause as PauseIcon, Play } from "lucide-preact";
import { useRef, useState } from "preact/hooks";

export interface Pausable<T> {
  shown?: T;
  state: "live" | "paused" | "held";
  toggle: () => void;
  /** Spread these on the element around the list. */
  listeners: { onFocusIn: (e: FocusEvent) => void; onFocusOut: (e: FocusEvent) => void };
}

/**
 * Keeps earlier data while the list is paused. It is also held while the keyboard or a dialog is in it,
 * because new rows would push out the row that has the focus. Another URL always shows its own data.
 */
export function usePause<T>(url: string, data?: T): Pausable<T> {
  const [paused, setPaused] = useState(false);
  // The list of another URL is a new element, and so the old one may never report that it lost the focus.
  const [heldURL, setHeldURL] = useState<string>();
  const held = heldURL === url;
  const kept = useRef({ url, data });
  const isStopped = paused || held;
  const canKeep = kept.current.url === url && kept.current.data;
  if (!isStopped || !canKeep) kept.current = { url, data };

  function onFocusIn({ target }: FocusEvent) {
    const isInUse = (target as Element).matches(":focus-visible, dialog *");
    setHeldURL(isInUse ? url : undefined);
  }

  function onFocusOut({ currentTarget, relatedTarget }: FocusEvent) {
    const staysInside = (currentTarget as Element).contains(relatedTarget as Node | null);
    if (!staysInside) setHeldURL(undefined);
  }

  const activity = held ? "held" : "live";
  return {
    shown: kept.current.data,
    state: paused ? "paused" : activity,
    toggle: () => setPaused(!paused),
    listeners: { onFocusIn, onFocusOut },
  };
}

const descriptions = { live: "Live", paused: "Paused", held: "Paused while you are in the list" };

export function PauseButton({ list: { state, toggle } }: { list: Pausable<unknown> }) {
  const paused = state === "paused";
  const Icon = paused ? Play : PauseIcon;
  return (
    <>
      <small role="status">{descriptions[state]}</small>
      <button type="button" class="pause" onClick={toggle}>
        <Icon size={14} aria-hidden="true" />
        {paused ? "Resume" : "Pause"}
      </button>
    </>
  );
}
