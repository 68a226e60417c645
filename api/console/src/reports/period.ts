// The periods of reports. They are whole days in UTC, like the archive's sums.

const dayMs = 86_400_000;

/** A period as two dates, such as "2026-12-01". It includes since, and excludes until. */
export interface Period { since: string; until: string }

function dateOf(ms: number): string {
  return new Date(ms).toISOString().slice(0, 10);
}

/** Returns the start of a month, counted from the month of a time. */
function monthFrom(ms: number, months: number): number {
  const date = new Date(ms);
  return Date.UTC(date.getUTCFullYear(), date.getUTCMonth() + months);
}

function monthName(ms: number): string {
  return new Date(ms).toLocaleDateString("en", { month: "long", year: "numeric", timeZone: "UTC" });
}

/** Returns the periods to choose from, as pairs of the address's value and a text. */
export function periodChoices(now: number): [string, string][] {
  const choices: [string, string][] = [
    ["7d", "Last 7 days"],
    ["", "Last 30 days"],
    ["90d", "Last 90 days"],
    ["this-month", "This month"],
    ["last-month", "Last month"],
  ];
  for (let ago = 2; ago <= 12; ago++) {
    const start = monthFrom(now, -ago);
    choices.push([dateOf(start).slice(0, 7), monthName(start)]);
  }
  return choices;
}

/** Returns the period for a value of the address, or undefined if it names none. */
export function periodOf(value: string, now: number): Period | undefined {
  const between = (since: number, until: number) => ({ since: dateOf(since), until: dateOf(until) });
  const tomorrow = now + dayMs;
  if (value === "this-month") return between(monthFrom(now, 0), tomorrow);
  if (value === "last-month") return between(monthFrom(now, -1), monthFrom(now, 0));
  if (/^2\d{3}-(0[1-9]|1[0-2])$/.test(value)) {
    const start = Date.parse(value + "-01");
    return between(start, monthFrom(start, 1));
  }
  const days = /^([1-9]\d{0,2})d$/.exec(value || "30d")?.[1];
  return days ? between(tomorrow - Number(days) * dayMs, tomorrow) : undefined;
}

/** Returns the dates of a period's days, oldest first. */
export function daysOf({ since, until }: Period): string[] {
  const days: string[] = [];
  for (let at = Date.parse(since); at < Date.parse(until); at += dayMs) days.push(dateOf(at));
  return days;
}

/** Formats a date or a time as "Dec 1". */
export function shortDay(at: string): string {
  return new Date(at).toLocaleDateString("en", { month: "short", day: "numeric", timeZone: "UTC" });
}

/** Formats a date as "Dec 1, 2026". */
export function longDay(date: string): string {
  return `${shortDay(date)}, ${date.slice(0, 4)}`;
}

/** Formats a time as "Dec 1, 14:05". */
export function shortTime(at: string): string {
  return `${shortDay(at)}, ${new Date(at).toISOString().slice(11, 16)}`;
}
