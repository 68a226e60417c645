// The parts of forms: labelled fields with their errors, and submission.
import type { ComponentChildren } from "preact";
import { useEffect, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { parameters, setParameter } from "../client/route";
import { showFailure, useIsOpen } from "./written";

/** The attributes that connect a control to its label, hint and errors. */
export interface Control { id: string; "aria-describedby": string; "aria-invalid": boolean }

export function Field({ label, hint, errors = [], children }: {
  label: string; hint?: ComponentChildren; errors?: string[]; children: (control: Control) => ComponentChildren;
}) {
  const id = useId();
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {children({ id, "aria-describedby": id + "-about", "aria-invalid": errors.length > 0 })}
      <div id={id + "-about"}>{errors.map((text) => <p class="invalid" role="alert">{text}</p>)}{hint && <small>{hint}</small>}</div>
    </div>
  );
}

/** The API refuses PEM files and pages of this size; it keeps a wrong file out of the page. */
const mostBytes = 1 << 20;

/** Loads the text of a file into the field with a label. */
export function TextFile({ label, load }: { label: string; load: (text: string) => void }) {
  return <input type="file" aria-label={`${label}: choose a file`} onChange={(e) => e.currentTarget.files?.[0]?.slice(0, mostBytes).text().then(load)} />;
}

/** A folded part of a form. It opens when it gets a value or an error, and only the user closes it. */
export function Fold({ title, about, filled, invalid, children }: {
  title: string; about: string; filled: boolean; invalid: boolean; children: ComponentChildren;
}) {
  const details = useRef<HTMLDetailsElement>(null);
  useLayoutEffect(() => { if (filled) details.current!.open = true; }, [filled]);
  useLayoutEffect(() => { if (invalid) details.current!.open = true; }, [invalid]);
  return (
    <details ref={details} class="fold">
      <summary><b>{title}</b> <small>{about}</small></summary>
      <div class="form">{children}</div>
    </details>
  );
}

/** Holds the texts of a form. bind returns the attributes of the control that edits one of them. */
export function useDraft<T extends Record<string, string>>(initial: T) {
  const [draft, setDraft] = useState(initial);
  const set = (name: keyof T, value: string) => setDraft((old) => ({ ...old, [name]: value }));
  const bind = (name: keyof T & string) => ({
    name, value: draft[name], spellcheck: false, autocomplete: "off", onInput: (e: Event) => set(name, (e.currentTarget as HTMLInputElement).value),
  });
  return { draft, set, bind, replace: setDraft };
}

/** Runs work when a form is submitted or a button is pressed, once at a time, and keeps its error. */
export function useSubmit(work: () => Promise<unknown>) {
  const [{ busy, error }, setState] = useState<{ busy: boolean; error?: unknown }>({ busy: false });
  const isOpen = useIsOpen();
  const fail = (error: unknown) => (isOpen.current ? setState({ busy: false, error }) : showFailure(error));
  const onSubmit = (e: Event) => {
    e.preventDefault();
    if (busy) return;
    setState({ busy: true });
    work().then(() => setState({ busy: false }), fail);
  };
  return { busy, error, onSubmit };
}

/** A text filter. Its value is a parameter of the page's address, so that a link has it too. */
export function Filter({ name, label, hint, type }: { name: string; label: string; hint?: string; type?: "date" }) {
  const value = parameters.value.get(name) ?? "", [text, setText] = useState(value);
  useEffect(() => { if (value !== text.trim()) setText(value); }, [value]);
  useEffect(() => {
    const timer = setTimeout(() => setParameter(name, text.trim()), 400);
    return () => clearTimeout(timer);
  }, [text]);
  const kind = type ? { type } : { type: "text" as const };
  return (
    <Field label={label}>
      {(control) => <input {...control} {...kind} name={name} value={text} placeholder={hint} spellcheck={false} autocomplete="off" onInput={(e) => setText(e.currentTarget.value)} />}
    </Field>
  );
}

/** A filter with fixed choices, as pairs of value and text. */
export function ChoiceFilter({ name, label, choices }: { name: string; label: string; choices: [string, string][] }) {
  const value = parameters.value.get(name) ?? "";
  return (
    <Field label={label}>
      {(control) => (
        <select {...control} name={name} value={value} onChange={(e) => setParameter(name, e.currentTarget.value)}>
          {choices.map(([key, text]) => <option key={key} value={key}>{text}</option>)}
          {!choices.some(([key]) => key === value) && <option>{value}</option>}
        </select>
      )}
    </Field>
  );
}
