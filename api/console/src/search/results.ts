// The results of the text in the search field.
import { useEffect, useState } from "preact/hooks";
import { lookUp, type Result, type Section } from "./lookup";

const typingPauseMs = 200;

/** Returns the sections for a text, or undefined while they load. The results of an earlier text are never returned. */
export function useSections(tenant: string, text: string, pages: Result[]): Section[] | undefined {
  const [found, setFound] = useState<{ text: string; sections: Section[] }>();
  useEffect(() => {
    if (!text) return undefined;
    const abort = new AbortController();
    const timer = setTimeout(async () => {
      const sections = await lookUp(tenant, text, abort.signal);
      if (!abort.signal.aborted) setFound({ text, sections });
    }, typingPauseMs);
    return () => {
      clearTimeout(timer);
      abort.abort();
    };
  }, [tenant, text]);

  const lowerText = text.toLowerCase();
  const matchingPages = pages.filter((page) => page.name.toLowerCase().startsWith(lowerText));
  const pageSection = { label: "Pages", results: matchingPages };
  if (!text) return [pageSection];
  if (found?.text !== text) return undefined;
  return exactMatchesFirst([...found.sections, pageSection], lowerText);
}

/** Makes Enter open the object whose whole name was typed. */
function exactMatchesFirst(sections: Section[], lowerText: string): Section[] {
  const rank = (result?: Result) => (result?.name.toLowerCase() === lowerText ? 0 : 1);
  return sections
    .map((section) => ({ ...section, results: section.results.toSorted((a, b) => rank(a) - rank(b)) }))
    .sort((a, b) => rank(a.results[0]) - rank(b.results[0]));
}
