// Combines two people's changes of one definition: `base` is what both started from, and `mine` and `theirs` are their results.

/** Fields that map free names to values. If such a field or a list is missing, it is merely empty. */
const MAPS = ["env", "environment", "labels", "secrets", "annotations"];
/** Lists whose items make sense only together. */
const COMMAND_LINES = ["args", "argv"];
/** The fields that identify an item of a list, such as a port, a volume or a download. */
const IDENTIFIERS = ["name", "key", "containerPath", "mountPath", "uri", "fieldName"];

const isObject = (value) => value !== null && typeof value === "object" && !Array.isArray(value);

/** Whether two JSON values are equal, whatever the order of their names. */
export function isEqual(one, other) {
  if (Array.isArray(one) && Array.isArray(other)) return one.length === other.length && one.every((item, index) => isEqual(item, other[index]));
  if (!isObject(one) || !isObject(other)) return one === other;
  return Object.keys({ ...one, ...other }).every((name) => isEqual(one[name], other[name]));
}

/**
 * Returns both people's changes as `merged`. Where they have changed a field in different ways, mine wins, and
 * `conflicts` has the field's path, such as `healthChecks.0.path`.
 */
export function merge(base, mine, theirs) {
  const conflicts = [];
  const merged = mergeValues([base, mine, theirs], [], (path) => conflicts.push(path.join(".")));
  return { merged: structuredClone(merged), conflicts };
}

function mergeValues(values, path, noteConflict) {
  const [base, mine, theirs] = values;
  if (isEqual(base, mine)) return theirs;
  if (isEqual(base, theirs) || isEqual(mine, theirs)) return mine;

  const name = path.at(-1);
  const lists = values.map((value) => value ?? []);
  // A list within a list is a constraint, which is one value too.
  const isOneValue = COMMAND_LINES.includes(name) || typeof name === "number";
  if (lists.every(Array.isArray) && !isOneValue) return mergeLists(lists, path, noteConflict);

  const objects = MAPS.includes(name) ? values.map((value) => value ?? {}) : [base ?? {}, mine, theirs];
  if (objects.every(isObject)) return mergeObjects(objects, path, noteConflict);

  noteConflict(path);
  return mine;
}

function mergeObjects(objects, path, noteConflict) {
  const [, mine, theirs] = objects;
  const entries = Object.keys({ ...mine, ...theirs }).map((name) => {
    const values = objects.map((object) => (Object.hasOwn(object, name) ? object[name] : undefined));
    return [name, mergeValues(values, [...path, name], noteConflict)];
  });
  return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
}

/** Merges each item with its other versions, wherever they have moved to. An item is `{base, mine, theirs}`. */
function mergeLists([base, mine, theirs], path, noteConflict) {
  const baseItems = base.map((value) => ({ base: value }));
  const theirItems = matchItems(baseItems, theirs, "theirs");
  const myItems = matchItems([...new Set([...baseItems, ...theirItems])], mine, "mine");

  const isReordered = (items) => {
    const positions = items.map((item) => baseItems.indexOf(item)).filter((position) => position >= 0);
    return positions.some((position, index) => position < positions[index - 1]);
  };
  const order = isReordered(myItems) ? interleave(myItems, theirItems) : interleave(theirItems, myItems);
  const common = (items, others) => items.filter((item) => others.includes(item));
  const theirOrder = common(theirItems, myItems);
  if (isReordered(theirItems) && common(order, theirOrder).some((item, index) => item !== theirOrder[index])) noteConflict(path);

  const merged = [];
  for (const item of order) {
    const index = "mine" in item ? merged.length : theirItems.indexOf(item);
    const value = mergeValues([item.base, item.mine, item.theirs], [...path, index], noteConflict);
    if (value !== undefined) merged.push(value);
  }
  return merged;
}

/** Stores each of one side's `values` in the known item that it resembles most, or in a new item. Returns those items. */
function matchItems(known, values, side) {
  const pairs = known.flatMap((item) => values.map((value, index) => ({ item, index, likeness: rateLikeness(item, value) })));
  const items = values.map(() => null);
  for (const { item, index, likeness } of pairs.sort((one, other) => other.likeness - one.likeness)) {
    if (!likeness || items[index] || side in item) continue;
    item[side] = values[index];
    items[index] = item;
  }
  return items.map((item, index) => item ?? { [side]: values[index] });
}

/** The higher the result, the more likely `value` is a version of the item. 0 means that it is not. */
function rateLikeness(item, value) {
  const known = item.base ?? item.theirs;
  if (isEqual(known, value)) return 3;

  const [knownId, id] = [known, value].map(identify);
  if (knownId !== undefined && id !== undefined) return knownId === id ? 1 + shareOfEqualFields(known, value) : 0;
  // Two additions without an identifier are separate items.
  return "base" in item ? shareOfEqualFields(known, value) : 0;
}

/** What identifies an item, if anything. For a constraint, that is its field. */
const identify = (value) => (Array.isArray(value) ? value[0] : IDENTIFIERS.map((name) => value?.[name]).find(Boolean));

function shareOfEqualFields(one, other) {
  if (!one || !other || typeof one !== "object" || typeof other !== "object") return 0;
  const names = Object.keys({ ...one, ...other });
  return names.filter((name) => isEqual(one[name], other[name])).length / names.length;
}

/** Returns `items` and those `others` that they lack. Each of these stays in front of the item that it preceded. */
function interleave(items, others) {
  const all = [...items];
  let position = all.length;
  for (const item of others.toReversed()) {
    if (all.includes(item)) position = all.indexOf(item);
    else all.splice(position, 0, item);
  }
  return all;
}
