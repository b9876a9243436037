// Formats quantities and times.
const withUnits = (step, units) => (value) => {
  if (value === null || value === undefined) return "–";
  const power = Math.max(0, units.findLastIndex((_, at) => value >= step ** at));
  return `${Number((value / step ** power).toPrecision(3))}${units[power]}`;
};

export const bytes = withUnits(1000, [" B", " kB", " MB", " GB", " TB"]);
export const micros = withUnits(1000, [" µs", " ms", " s"]);
export const quantity = withUnits(1000, ["", "k", "M", "G"]);
export const count = (value) => value?.toLocaleString("en") ?? "–";
export const counted = (value, noun) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
export const utc = (date) => (date ? `${date.toISOString().slice(0, 19).replace("T", " ")} UTC` : "Never");

export function duration(seconds) {
  const [size, unit] = [[86400, "d"], [3600, "h"], [60, "min"]].find(([it]) => seconds >= 2 * it) ?? [1, "s"];
  return `${Math.floor(seconds / size)} ${unit}`;
}
