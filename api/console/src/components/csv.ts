// CSV files, by the same rules as ecpctl's -o csv (cmd/ecpctl/internal/cli/csv_cell.go).

/** The content of a cell. Times are the API's strings, and undefined leaves the cell empty. */
export type Cell = string | number | boolean | undefined;

/** The columns of a file in their order, each with the function that reads it from a row. */
export type Columns<Row> = Record<string, (row: Row) => Cell>;

/** Returns the columns that are fields of a row. */
export function fields<Row>(...names: (keyof Row & string)[]): Columns<Row> {
  return Object.fromEntries(names.map((name) => [name, (row: Row) => row[name] as Cell]));
}

/** Excel reads a file as UTF-8 only if it starts with this. ecpctl omits it, because its output goes to scripts. */
const byteOrderMark = "\uFEFF";

/** Has the browser save rows as a file. */
export function downloadCSV<Row>(name: string, columns: Columns<Row>, rows: Row[]) {
  const readers = Object.values(columns);
  const records = [Object.keys(columns), ...rows.map((row) => readers.map((read) => formatCell(read(row))))];
  const lines = records.map((record) => record.map(quote).join(",") + "\r\n");
  const anchor = document.createElement("a");
  anchor.href = URL.createObjectURL(new Blob([byteOrderMark, ...lines], { type: "text/csv;charset=utf-8" }));
  anchor.download = name;
  anchor.click();
  setTimeout(() => URL.revokeObjectURL(anchor.href), 60_000); // the browser reads it after the click
}

/** The type decides whether a value is text, so the number -1 stays a number, whereas the ID "-1" is escaped. */
function formatCell(value: Cell): string {
  if (typeof value === "number") return value.toLocaleString("en", { useGrouping: false, maximumSignificantDigits: 21 });
  return escapeText(String(value ?? ""));
}

/** Some spreadsheets trim quotes and invisible characters first, and some accept full-width operators. */
const formula = /^["\p{White_Space}\p{Cf}]*[=+\-@＝＋－＠\t\r\n]/u;

/**
 * Puts an apostrophe wherever a cell could start with a formula, and replaces control characters. In many locales, a
 * spreadsheet also starts a cell after a semicolon or a tab, and ignores the quotes around the field.
 */
function escapeText(text: string): string {
  return text.replaceAll("\r\n", "\n")
    .replace(/[^;\t\r\n]*[;\t\r\n]?/g, (part) => (formula.test(part) ? "'" + part : part))
    .replaceAll("\r", "\n")
    .replace(/(?![\n\t])[\p{Cc}\p{Bidi_Control}]/gu, "\uFFFD");
}

function quote(field: string): string {
  if (!/[",\n]|^\p{White_Space}/u.test(field)) return field;
  return `"${field.replaceAll('"', '""').replaceAll("\n", "\r\n")}"`;
}
