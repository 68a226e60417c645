// The field above a list that finds rows by words.
import { useEffect, useState } from "preact/hooks";
import { parameters, setParameter } from "../client/route";

/** The words that a list is searched for. They stand in the address, so that a link has them too. */
export function searched(): string { return parameters.value.get("search") ?? ""; }

export function SearchField({ label, hint }: { label: string; hint: string }) {
  const search = searched();
  const [text, setText] = useState(search);
  useEffect(() => { if (search !== text.trim()) setText(search); }, [search]); // a link has changed it
  useEffect(() => {
    const timer = setTimeout(() => setParameter("search", text.trim()), 250);
    return () => clearTimeout(timer);
  }, [text]);
  return <input type="search" placeholder={`Search: ${hint}`} aria-label={label} value={text} onInput={(e) => setText(e.currentTarget.value)} />;
}

/** Reports whether every word of a search is part of one of the texts. */
export function matches(search: string, ...texts: (string | undefined)[]): boolean {
  const text = texts.join("\n").toLowerCase();
  return search.toLowerCase().split(/\s+/).every((word) => text.includes(word));
}
