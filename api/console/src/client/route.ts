// The address of a page is behind the "#": "#/default/fleets/edge?q=zone%3Deu".
import { computed, signal } from "@preact/signals";

const hash = signal(location.hash);
addEventListener("hashchange", () => { hash.value = location.hash; });

/** The decoded parts of the present address. */
export const route = computed(() => hash.value.replace(/^#\/?|\?.*$/g, "").split("/").map(decode));

/** The parameters of the present address. */
export const parameters = computed(() => new URLSearchParams(hash.value.split("?")[1] ?? ""));

export function link(...parts: (string | number)[]): string {
  return "#/" + parts.map((p) => encodeURIComponent(p)).join("/");
}

export function go(to: string) { location.hash = to; }

/** Changes one parameter, without a new entry in the browser's history. */
export function setParameter(name: string, value: string) {
  if (location.hash !== hash.value) return; // a click has just left the page, and its event is still to come
  const all = new URLSearchParams(parameters.value);
  if (value) all.set(name, value); else all.delete(name);
  history.replaceState(null, "", (hash.value.split("?")[0] || "#/") + (all.size ? `?${all}` : ""));
  hash.value = location.hash;
}

function decode(part: string): string {
  try { return decodeURIComponent(part); } catch { return part; }
}
