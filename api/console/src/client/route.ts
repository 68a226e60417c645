// The address of a page is behind the "#": "#/default/fleets/edge?q=zone%3Deu".
import { computed, signal } from "@preact/signals";
import { markSaved, mayLeave } from "./unsaved";

const hash = signal(location.hash);
// A hashchange cannot be cancelled, so staying on the page means restoring its address.
addEventListener("hashchange", () => {
  if (location.hash === hash.value || mayLeave()) hash.value = location.hash;
  else history.pushState(null, "", hash.value);
});

/** The present address, as go takes it. */
export const address = computed(() => hash.value);

/** The decoded parts of the present address. */
export const route = computed(() => hash.value.replace(/^#\/?|\?.*$/g, "").split("/").map(decode));

/** The parameters of the present address. */
export const parameters = computed(() => new URLSearchParams(hash.value.split("?")[1] ?? ""));

export function link(...parts: (string | number)[]): string {
  return "#/" + parts.map((p) => encodeURIComponent(p)).join("/");
}

export function go(to: string) { location.hash = to; }

/** Opens a page in place of the present one, so that Back does not return to it. */
export function redirect(to: string) { location.replace(to); }

/** Opens a page without asking about the form that has just been saved. */
export function goAfterSave(to: string) {
  markSaved();
  go(to);
}

/** Changes one parameter, without a new entry in the browser's history. */
export function setParameter(name: string, value: string) {
  if (location.hash !== hash.value) return; // a click has just left the page, and its event is still to come
  const all = new URLSearchParams(parameters.value);
  if (value) all.set(name, value); else all.delete(name);
  history.replaceState(history.state, "", (hash.value.split("?")[0] || "#/") + (all.size ? `?${all}` : ""));
  hash.value = location.hash;
}

function decode(part: string): string {
  try { return decodeURIComponent(part); } catch { return part; }
}
