// A text field for YAML with numbered lines and marked mistakes.
import { X } from "lucide-preact";
import { useRef } from "preact/hooks";
import { Badge } from "./parts";
import type { FieldError } from "../wire";

const lineHeight = 19;

export function Editor({ label, text, mistakes, onText }: { label: string; text: string; mistakes: FieldError[]; onText: (text: string) => void }) {
  const field = useRef<HTMLTextAreaElement>(null), gutter = useRef<HTMLDivElement>(null);
  const lines = text.split("\n").length;
  const marked = new Set(mistakes.flatMap((m) => (m.line ? [m.line] : [])));
  const visit = (line: number) => {
    const at = text.split("\n").slice(0, line - 1).join("\n").length + (line > 1 ? 1 : 0);
    field.current!.focus();
    field.current!.setSelectionRange(at, at + (text.split("\n")[line - 1] ?? "").length);
    field.current!.scrollTop = (line - 5) * lineHeight;
  };
  return (
    <>
      <div class="editor" style={{ height: `${Math.min(Math.max(lines + 2, 14), 32) * lineHeight}px` }}>
        <div class="gutter" aria-hidden="true">
          <div ref={gutter}>
            <pre>{Array.from({ length: lines }, (_, i) => i + 1).join("\n")}</pre>
            {[...marked].map((line) => <i key={line} style={{ top: `${(line - 1) * lineHeight}px` }}><X /></i>)}
          </div>
        </div>
        <textarea
          ref={field} value={text} wrap="off" spellcheck={false} autocapitalize="off" aria-label={label} aria-invalid={mistakes.length > 0}
          onInput={(e) => onText(e.currentTarget.value)}
          onScroll={(e) => { gutter.current!.style.transform = `translateY(${-e.currentTarget.scrollTop}px)`; }}
        />
      </div>
      {mistakes.length > 0 && (
        <div role="alert"><ul class="mistakes">
          {mistakes.slice(0, 50).map((m) => (
            <li>
              {m.line ? <button type="button" onClick={() => visit(m.line!)}>Line {m.line}</button> : <Badge state="Error" />}{" "}
              {m.path && <code>{m.path}</code>} {m.detail}
            </li>
          ))}
        </ul></div>
      )}
    </>
  );
}
