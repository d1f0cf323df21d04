// Combines two people's changes of one definition.

const isObject = (value) => value !== null && typeof value === "object" && !Array.isArray(value);

/** Whether two JSON values are equal, whatever the order of their names. */
export function isEqual(one, other) {
  if (Array.isArray(one) && Array.isArray(other)) return one.length === other.length && one.every((item, index) => isEqual(item, other[index]));
  if (!isObject(one) || !isObject(other)) return one === other;
  return Object.keys({ ...one, ...other }).every((name) => isEqual(one[name], other[name]));
}

/** Returns `theirs` with the changes that lead from `base` to `mine`. Where both changed a value or a list, mine wins. */
export function merge(base, mine, theirs) {
  if (isEqual(base, mine)) return theirs;
  if (!isObject(mine) || !isObject(theirs)) return mine;
  const entries = Object.keys({ ...mine, ...theirs }).map((name) => [name, merge(base?.[name], mine[name], theirs[name])]);
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
}
