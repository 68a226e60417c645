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

export function scalar(text: string): string {
  return plain.test(text) && !text.endsWith(" ") ? text : JSON.stringify(text);
}
