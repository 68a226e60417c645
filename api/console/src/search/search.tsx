// The search of the whole tenant: its button, its shortcut and its dialog.
import { Search } from "lucide-preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { go, link } from "../client/route";
import { count } from "../components/parts";
import { groups, isListed } from "../shell/pages";
import type { Result, Section } from "./lookup";
import { useSections } from "./results";

const shortcut = /Mac|iPhone|iPad/.test(navigator.userAgent) ? "⌘K" : "Ctrl K";

export function SearchButton({ tenant }: { tenant: string }) {
  const [open, setOpen] = useState(false);
  useLayoutEffect(() => {
    const openOnShortcut = (event: KeyboardEvent) => {
      const hasModifier = (event.ctrlKey || event.metaKey) && !event.altKey && !event.shiftKey;
      if (!hasModifier || event.key?.toLowerCase() !== "k") return;
      event.preventDefault();
      setOpen(true);
    };
    addEventListener("keydown", openOnShortcut);
    return () => removeEventListener("keydown", openOnShortcut);
  }, []);
  return (
    <>
      <button
        type="button"
        class="search-button"
        aria-label="Search"
        aria-haspopup="dialog"
        aria-keyshortcuts="Control+K Meta+K"
        data-shortcut={shortcut}
        onClick={() => setOpen(true)}
      >
        <Search />
        <span>Search</span>
      </button>
      {open && <SearchDialog key={tenant} tenant={tenant} onClosed={() => setOpen(false)} />}
    </>
  );
}

/** The focus stays in the field, and the arrow keys move the selection: the combobox pattern of WAI-ARIA. */
function SearchDialog({ tenant, onClosed }: { tenant: string; onClosed: () => void }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [text, setText] = useState("");
  const [selected, setSelected] = useState(0);
  // Enter may come before the results. It then opens the first one when they arrive.
  const [submitted, setSubmitted] = useState(false);
  const pages = groups.flatMap((group) => group.pages).filter((page) => isListed(page, tenant));
  const pageResults = pages.map((page) => ({ name: page.label, href: link(tenant, page.id) }));
  const sections = useSections(tenant, text.trim(), pageResults);
  const results = sections?.flatMap((section) => section.results) ?? [];

  const close = () => {
    dialog.current?.close(); // returns the focus
    onClosed();
  };
  const open = (result: Result) => {
    close();
    go(result.href);
  };
  useLayoutEffect(() => dialog.current?.showModal(), []);
  useEffect(() => {
    document.getElementById(optionID(selected))?.scrollIntoView({ block: "nearest" });
  }, [selected]);
  useEffect(() => {
    if (!submitted || !sections) return;
    setSubmitted(false);
    if (results[selected]) open(results[selected]);
  });

  const onKeyDown = (event: KeyboardEvent) => {
    if (event.isComposing) return;
    if (event.key === "Enter") {
      event.preventDefault();
      setSubmitted(true);
    } else if (event.key === "ArrowDown" || event.key === "ArrowUp") {
      event.preventDefault();
      const step = event.key === "ArrowDown" ? 1 : results.length - 1;
      if (results.length) setSelected((old) => (old + step) % results.length);
    }
  };
  const onInput = (value: string) => {
    setText(value);
    setSelected(0);
    setSubmitted(false);
  };
  const iconOf = (section: Section, result: Result) => {
    const page = pages.find((p) => (section.page ? p.id === section.page : p.label === result.name));
    return page && <page.icon />;
  };

  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents: Escape does what a click on the backdrop does
    <dialog
      ref={dialog}
      class="search"
      aria-label="Search"
      onCancel={close}
      onClose={close}
      onClick={(event) => event.target === dialog.current && close()}
    >
      <div class="search-field">
        <Search />
        <input
          type="text"
          role="combobox"
          aria-label="Search sites, backends, fleets, proxies and services"
          aria-autocomplete="list"
          aria-controls="search-results"
          aria-expanded={results.length > 0}
          aria-activedescendant={results[selected] && optionID(selected)}
          placeholder="Site, backend, fleet, proxy or service"
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          maxLength={256}
          value={text}
          onInput={(event) => onInput(event.currentTarget.value)}
          onKeyDown={onKeyDown}
        />
        <button type="button" class="quiet" onClick={close}>
          Close
        </button>
      </div>
      <div id="search-results" role="listbox" aria-label="Results" hidden={!results.length}>
        {sections
          ?.filter((section) => section.results.length)
          .map((section) => (
            // biome-ignore lint/a11y/useSemanticElements: a listbox cannot contain a fieldset
            <div key={section.label} role="group" aria-label={section.label}>
              <p aria-hidden="true">{section.label}</p>
              {section.results.map((result) => {
                const index = results.indexOf(result);
                return (
                  <a
                    key={index}
                    id={optionID(index)}
                    role="option"
                    tabIndex={-1}
                    href={result.href}
                    aria-selected={index === selected}
                    onPointerMove={() => setSelected(index)}
                    onClick={close}
                  >
                    {iconOf(section, result)}
                    <span>{result.name}</span>
                    {result.detail && <small>{result.detail}</small>}
                  </a>
                );
              })}
            </div>
          ))}
      </div>
      <p role="status">{text.trim() ? summarize(sections) : "Type a name or an address."}</p>
    </dialog>
  );
}

function optionID(index: number): string {
  return `search-result-${index}`;
}

function summarize(sections?: Section[]): string {
  if (!sections) return "Searching…";
  const links = sections.filter((section) => section.truncated).length;
  const total = sections.flatMap((section) => section.results).length - links;
  const found = total ? `${links ? "More than " : ""}${count(total, "result")}.` : "No results.";
  const failed = sections.filter((section) => section.failed).map((section) => section.label);
  return failed.length ? `${found} These lists could not be searched: ${failed.join("; ")}.` : found;
}
