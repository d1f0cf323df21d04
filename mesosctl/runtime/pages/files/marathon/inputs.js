// Inputs that give back exactly what the user typed. The browser's own do not: a one-line input drops line breaks, a
// text area drops carriage returns, and a number input reads `2G` as 2 and `0,1` as 1.

import { h } from "../ui.js";

const PLAIN = { autocomplete: "off", autocapitalize: "off", spellcheck: "false" };
const MAX_ROWS = 8;
const NUMBER = /^-?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?$/i;

/** Returns the number in a text as `value`, or else a `mistake` that says what to write. An empty text has neither. */
export function parseNumber(typed, { whole = false, unit = null } = {}) {
  const text = typed.trim();
  if (text === "") return {};
  if (/^[-\d.]*,[\d.,]*$/.test(text)) return { mistake: whole ? "must be a whole number, without a comma" : "must be a number without a comma; write decimals with a point, as in 0.5" };
  if (!NUMBER.test(text)) return { mistake: `must be a ${whole ? "whole " : ""}number${unit ? ` of ${unit}, without a unit` : ""}` };
  // `05` may be 5, or 0.5 without its point.
  if (/^-?0\d/.test(text)) return { mistake: "must be a number without a leading zero" };

  const value = Number(text);
  if (Math.abs(value) > Number.MAX_SAFE_INTEGER) return { mistake: "is too large" };
  if (whole && !Number.isInteger(value)) return { mistake: "must be a whole number" };
  return { value };
}

/** Returns an input for `parseNumber`. Decimals get the full keyboard, because some phones' decimal keypads have no point. */
export const createNumberInput = (attributes, whole) => h("input", { ...PLAIN, inputmode: whole ? "numeric" : null, ...attributes });

/** Returns the text `stored` after the user has edited it to `shown` in a text area, which shows every line ending as `\n`. */
function applyEdit(stored, shown) {
  const characters = stored.match(/\r\n|[^]/g) ?? [];
  const isUnchanged = (character, shownCharacter) => (character.startsWith("\r") ? "\n" : character) === shownCharacter;
  const shorter = Math.min(characters.length, shown.length);

  let start = 0;
  while (start < shorter && isUnchanged(characters[start], shown[start])) start += 1;
  let end = 0;
  while (start + end < shorter && isUnchanged(characters.at(-1 - end), shown.at(-1 - end))) end += 1;

  // The edit may span several lines. They follow the text's convention, if it has just one.
  const isAllCrlf = characters.includes("\r\n") && !characters.includes("\n");
  const inserted = shown.slice(start, shown.length - end).replaceAll("\n", isAllCrlf ? "\r\n" : "\n");
  return characters.slice(0, start).join("") + inserted + characters.slice(characters.length - end).join("");
}

/** Returns an input that calls `changed(text)`. It has several lines if `multiline` is set or the text has a line break. */
export function createTextInput(initial, changed, { multiline = false, ...attributes } = {}) {
  if (!multiline && !/[\r\n]/.test(initial)) return h("input", { ...PLAIN, ...attributes, value: initial, input: ({ target }) => changed(target.value) });

  let text = initial;
  const area = h("textarea", { ...PLAIN, ...attributes }, initial);
  const fitRows = () => { area.rows = Math.min(area.value.split("\n").length, MAX_ROWS); };
  area.addEventListener("input", () => {
    text = applyEdit(text, area.value);
    fitRows();
    changed(text);
  });
  fitRows();
  return area;
}
