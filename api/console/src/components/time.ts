// Dates and times in the browser's language and time zone. A time always names its zone, because
// people compare it with logs, and with the screens of colleagues elsewhere.

type Moment = string | number | Date;

const day = { year: "numeric", month: "short", day: "numeric" } as const;
const clock = { hour: "numeric", minute: "2-digit", second: "2-digit", timeZoneName: "short" } as const;

const dayFormat = new Intl.DateTimeFormat(undefined, day);
const clockFormat = new Intl.DateTimeFormat(undefined, clock);
const fullFormat = new Intl.DateTimeFormat(undefined, { ...day, ...clock });

/** An invalid time must not take the page down, as Intl's exception would. */
function format(formatter: Intl.DateTimeFormat, at: Moment): string {
  const date = new Date(at);
  return Number.isNaN(date.getTime()) ? "–" : formatter.format(date);
}

/** Returns a text such as "Jan 5, 2027". */
export function formatDate(at: Moment): string {
  return format(dayFormat, at);
}

/** Returns a text such as "2:05:09 PM UTC". */
export function formatTime(at: Moment): string {
  return format(clockFormat, at);
}

/** Returns a text such as "Jan 5, 2027, 2:05:09 PM UTC". */
export function formatDateTime(at: Moment): string {
  return format(fullFormat, at);
}

/** Returns the present name of the zone, such as "UTC" or "GMT+1". */
export function zoneName(): string {
  return clockFormat.formatToParts().find((part) => part.type === "timeZoneName")?.value ?? "local time";
}
