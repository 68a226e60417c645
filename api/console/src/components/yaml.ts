// Resources come as JSON. People read and write them as YAML.

/** Writes a JSON value as YAML that the API, and Envoy, read as the same value. */
export function toYAML(value: unknown): string {
  return lines(value).join("\n") + "\n";
}

function lines(value: unknown): string[] {
  if (Array.isArray(value)) {
    if (!value.length) return ["[]"];
    return value.flatMap((item) => indented(lines(item), "- ", "  "));
  }
  if (value && typeof value === "object") {
    const members = Object.entries(value).filter(([, member]) => member !== undefined);
    if (!members.length) return ["{}"];
    return members.flatMap(([name, member]) => {
      const below = lines(member);
      const nested = member !== null && typeof member === "object" && Object.keys(member).length > 0;
      return nested ? [scalar(name) + ":", ...indented(below, "  ", "  ")] : [`${scalar(name)}: ${below[0]}`];
    });
  }
  return [typeof value === "string" ? scalar(value) : String(value)];
}

function indented(text: string[], first: string, others: string): string[] {
  return text.map((line, i) => (i ? others : first) + line);
}

// Plain text that no reader takes for a number, a boolean or null, nor for a part of YAML's syntax.
const plain = /^(?!(?:y|n|yes|no|on|off|true|false|null)$)[a-z/_][\w./ -]*(?::[\w./-]+)*$/i;

// JSON leaves these characters as they are, but YAML forbids them or takes them for line breaks.
const unprintable = /[\u007f-\u009f\u2028\u2029\ufeff\ufffe\uffff]/g;

export function scalar(text: string): string {
  if (plain.test(text) && !text.endsWith(" ")) return text;
  return JSON.stringify(text).replace(unprintable, (c) => "\\u" + c.charCodeAt(0).toString(16).padStart(4, "0"));
}
