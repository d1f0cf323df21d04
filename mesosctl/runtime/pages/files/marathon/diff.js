// The differences between two definitions.

import { h } from "../ui.js";
import { definition } from "./definition.js";

/** Unchanged lines shown around a change. */
const CONTEXT = 3;

const sorted = (value) => {
  if (Array.isArray(value)) return value.map(sorted);
  if (value === null || typeof value !== "object") return value;
  return Object.fromEntries(Object.keys(value).sort().map((name) => [name, sorted(value[name])]));
};

/** A definition as lines of JSON, its names in order. */
export const lines = (app) => JSON.stringify(sorted(definition(app)), null, 2).split("\n");

/** A comma comes and goes with the line that follows, so it is not a change. */
const same = (one, other) => one === other || one === `${other},` || other === `${one},`;

/** Lines of one that are not in the other, and the reverse, in order: [mark, line], the mark " ", "-" or "+". */
function difference(before, after) {
  const longest = Array.from({ length: before.length + 1 }, () => new Uint32Array(after.length + 1));
  for (let i = before.length - 1; i >= 0; i -= 1) {
    for (let j = after.length - 1; j >= 0; j -= 1) {
      longest[i][j] = same(before[i], after[j]) ? longest[i + 1][j + 1] + 1 : Math.max(longest[i + 1][j], longest[i][j + 1]);
    }
  }
  const marked = [];
  let i = 0;
  let j = 0;
  while (i < before.length || j < after.length) {
    if (i < before.length && j < after.length && same(before[i], after[j])) {
      marked.push([" ", after[j]]);
      i += 1;
      j += 1;
    } else if (i < before.length && (j === after.length || longest[i + 1][j] >= longest[i][j + 1])) {
      marked.push(["-", before[i]]);
      i += 1;
    } else {
      marked.push(["+", after[j]]);
      j += 1;
    }
  }
  return marked;
}

/** The changed lines of two definitions with their context. */
export function diff(before, after) {
  const marked = difference(lines(before), lines(after));
  const near = marked.map((_, index) => marked.slice(Math.max(0, index - CONTEXT), index + CONTEXT + 1).some(([mark]) => mark !== " "));
  if (!near.includes(true)) return h("p", { class: "empty" }, "No differences.");
  return h("pre", { class: "code diff", tabindex: "0", role: "region", "aria-label": "Differences" }, marked.map(([mark, line], index) => {
    if (near[index]) return h("span", { class: { "+": "added", "-": "removed" }[mark] }, `${mark} ${line}\n`);
    return index && !near[index - 1] ? null : h("span", { class: "quiet" }, "  ⋯\n");
  }));
}

/** What a change does to the current definition, with a caption. */
export const diffFromCurrent = (current, wanted) => [h("p", { class: "quiet" }, "From the current version (−) to yours (+)"), diff(current, wanted)];
