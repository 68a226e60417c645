// The controls of the site form. They are no components, because the form must know which errors they have taken.
import type { ComponentChildren } from "preact";
import { isFilled, type Draft } from "./draft";
import { Field, Fold, TextFile, type Control, type useDraft } from "../components/form";
import { Responses } from "./responses";
import type { FieldError } from "../wire";

type Name = keyof Draft;

/** The controls for those paths of errors that are not their names. */
const owners: Record<string, Name> = { "path.host": "host", "path.fleet": "fleet", "tls": "tls.mode" };

function ownerOf(e: FieldError): string { return owners[e.path] ?? e.path.replace(/\[\d+\]$/, ""); }

export type Controls = ReturnType<typeof siteControls>;

export function siteControls({ draft, set, bind }: ReturnType<typeof useDraft<Draft>>, errors: FieldError[]) {
  const drawn: Name[] = [], placed = new Set<FieldError>();
  const errorsAt = (name: Name) => errors.filter((e) => ownerOf(e) === name);
  const field = (name: Name, label: string, hint: ComponentChildren, draw: (control: Control) => ComponentChildren) => {
    drawn.push(name);
    errorsAt(name).forEach((e) => placed.add(e));
    return <Field key={name} label={label} hint={hint} errors={errorsAt(name).map((e) => e.detail)}>{draw}</Field>;
  };
  const textarea = (name: Name, control: Control) => (
    <textarea {...control} {...bind(name)} rows={Math.min(draft[name].split("\n").length + 1, 10)} />
  );
  return {
    /** The errors of the controls that have been drawn so far. */
    placed,
    input: (name: Name, label: string, attributes: object, hint?: ComponentChildren) => (
      field(name, label, hint, (control) => <input {...control} {...bind(name)} {...attributes} />)
    ),
    select: (name: Name, label: string, choices: string[][], hint?: string) => field(name, label, hint, (control) => (
      <select {...control} {...bind(name)}>{choices.map(([value, text]) => <option key={value} value={value}>{text ?? value}</option>)}</select>
    )),
    area: (name: Name, label: string, hint: string) => field(name, label, hint, (control) => textarea(name, control)),
    file: (name: Name, label: string, hint: string) => field(name, label, hint, (control) => (
      <>{textarea(name, control)}<TextFile label={label} load={(text) => set(name, text)} /></>
    )),
    check: (name: Name, label: string, hint?: ComponentChildren) => field(name, label, hint, (control) => (
      <input {...control} name={name} type="checkbox" checked={!!draft[name]} onChange={(e) => set(name, e.currentTarget.checked ? "yes" : "")} />
    )),
    responses: (name: Name, label: string, hint: string) => field(name, label, hint, (control) => (
      <Responses control={control} name={name} value={draft[name]} set={(value) => set(name, value)} />
    )),
    /** Folds the controls that draw creates. */
    fold: (title: string, about: string, draw: () => ComponentChildren) => {
      const first = drawn.length, children = draw(), names = drawn.slice(first);
      const filled = names.some((name) => isFilled(draft, name)), invalid = names.some((name) => errorsAt(name).length > 0);
      return <Fold key={title} title={title} about={about} filled={filled} invalid={invalid}>{children}</Fold>;
    },
  };
}
