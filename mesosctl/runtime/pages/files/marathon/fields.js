// Form fields for a definition. They read and set values by the paths in Marathon's errors, such as
// `/container/docker/image` or `/healthChecks(0)/path`.

import { h, withCode } from "../ui.js";
import { plain } from "./api.js";
import { createNumberInput, createTextInput, parseNumber } from "./inputs.js";

const keys = (path) => [...path.matchAll(/[^/()]+/g)].map(([key]) => (/^\d+$/.test(key) ? Number(key) : key));

export const valueAt = (definition, path) => keys(path).reduce((held, key) => held?.[key], definition);

/** Sets the value and creates the objects on the way. undefined removes it, and the objects that become empty. */
export function setAt(definition, path, value) {
  const way = keys(path);
  const last = way.pop();
  const holders = [definition];
  for (const [index, key] of way.entries()) {
    const holder = holders[index];
    if (holder[key] === undefined || holder[key] === null) {
      if (value === undefined) return;
      holder[key] = typeof (way[index + 1] ?? last) === "number" ? [] : {};
    }
    holders.push(holder[key]);
  }
  const holder = holders.at(-1);
  if (value !== undefined) holder[last] = value;
  else if (!Array.isArray(holder)) delete holder[last];
  else if (last === holder.length - 1) holder.pop();
  else if (last < holder.length) holder[last] = "";
  for (let index = way.length - 1; index >= 0 && value === undefined; index -= 1) {
    const held = holders[index + 1];
    if (Object.keys(held).length || Array.isArray(holders[index])) break;
    delete holders[index][way[index]];
  }
}

/** The value at `path` is not the list or the object that the form expects. It is also a detail, like Marathon's. */
export class WrongShape extends Error {
  constructor(path, message) {
    super(message);
    this.path = path;
    this.errors = [message];
  }
}

const shapeOf = (value) => (Array.isArray(value) ? "a list" : value && typeof value === "object" ? "an object" : "text");

/** Returns `value` if it has the shape of `example`. Throws WrongShape. */
function requireShape(value, example, path) {
  if (shapeOf(value) !== shapeOf(example)) throw new WrongShape(path, `must be ${shapeOf(example)}`);
  return value;
}

let made = 0;

function labelled(label, input, path, { hint = null, className = "field" } = {}) {
  made += 1;
  const id = `field-${made}`;
  input.id = id;
  const check = input.type === "checkbox";
  const name = h("label", { for: id, class: check ? "check" : null }, check ? [input, label] : label);
  return h("div", { class: className, "data-path": path }, name, check ? null : input, hint ? h("small", { class: "quiet" }, hint) : null);
}

/** Shows a mistake that the form finds by itself at a field or a row, or removes it. `listMistakes` finds it there. */
function setMistake(place, mistake) {
  if (mistake) place.dataset.mistake = mistake;
  else delete place.dataset.mistake;
  mark(place, mistake ? [mistake] : []);
}

/** Returns the fields and rows that have to be corrected before the definition is used. */
export const listMistakes = (root) => [...root.querySelectorAll("[data-mistake]")];

const textAt = (form, path) => String(valueAt(form.definition, path) ?? "");

function store(form, path, value) {
  setAt(form.definition, path, value);
  form.changed();
}

/** A field for the value at a path of `form.definition`. An empty text removes the value, unless `keepsEmpty` is set. */
export function field(form, label, path, { kind = "text", hint, className, multiline = false, keepsEmpty = false, disabled = false, placeholder = null, list = null } = {}) {
  const text = textAt(form, path);
  const storeText = (typed) => store(form, path, typed === "" && !keepsEmpty ? undefined : typed);
  let input;
  if (list) {
    const chosen = text || placeholder;
    input = h("select", { input: () => storeText(input.value) }, list.map(([each, words]) => h("option", { value: each, selected: each === chosen }, words)));
    if (!list.some(([each]) => each === chosen)) input.append(h("option", { value: text, selected: true }, text || "–"));
  } else if (kind === "check") {
    input = h("input", { type: "checkbox", checked: valueAt(form.definition, path) === true, input: () => store(form, path, input.checked || undefined) });
  } else {
    input = createTextInput(text, storeText, { multiline, disabled, placeholder });
  }
  return labelled(label, input, path, { hint, className });
}

/** A field for a number. Anything else is a mistake, and stays in the definition as text, so that a redraw keeps it. */
export function numberField(form, label, path, { whole = true, unit = null, placeholder = null } = {}) {
  const input = createNumberInput({ value: textAt(form, path), placeholder }, whole);
  const box = labelled(label, input, path, { className: "field short" });
  const parse = () => parseNumber(input.value, { whole, unit });
  input.addEventListener("input", () => {
    const { value, mistake } = parse();
    setMistake(box, mistake);
    store(form, path, mistake ? input.value : value);
  });
  setMistake(box, parse().mistake);
  return box;
}

/** A choice that does more than set a value: `chosen(value)`. */
export function choice(label, path, values, value, chosen) {
  const input = h("select", { change: () => chosen(input.value) }, values.map(([each, words]) => h("option", { value: each, selected: each === value }, words)));
  return labelled(label, input, path);
}

export const row = (cells, remove, words) => h("div", { class: "row" }, cells,
  h("button", { type: "button", class: "remove", "aria-label": words, title: words, click: remove }, "×"));

/** Names with values, such as environment variables. Values that are not text (secrets) can only be removed. */
export function pairs(form, path, words) {
  const list = Object.entries(requireShape(valueAt(form.definition, path) ?? {}, {}, path));
  const box = h("div", { class: "rows", "data-path": path });

  /** Marks the rows that an object cannot hold: they would be lost, or would replace another row. */
  function check() {
    for (const [index, each] of [...box.querySelectorAll(".row")].entries()) {
      const [key, value] = list[index];
      each.dataset.path = `${path}(${key})`;
      if (key === "") setMistake(each, value === "" ? null : "needs a name");
      else setMistake(each, list.findIndex(([other]) => other === key) < index ? `another ${words} has this name` : null);
    }
  }

  function keep() {
    const named = list.filter(([key]) => key !== "");
    check();
    store(form, path, named.length ? Object.fromEntries(named) : undefined);
  }

  function draw(focus = false) {
    const cells = (pair, index) => {
      const input = (label, place, multiline) => createTextInput(pair[place], (text) => { pair[place] = text; keep(); }, {
        "aria-label": `${label} of ${words} ${index + 1}`, placeholder: label, multiline,
      });
      const content = typeof pair[1] === "string" ? input("Value", 1, true) : h("code", {}, pair[1]?.secret ? `secret: ${pair[1].secret}` : JSON.stringify(pair[1]));
      return row([input("Name", 0, false), content], () => { list.splice(index, 1); draw(); keep(); }, `Remove ${words} ${index + 1}`);
    };
    box.replaceChildren(...list.map(cells), h("button", { type: "button", click: () => { list.push(["", ""]); draw(true); } }, `Add ${words}`));
    check();
    if (focus) box.querySelector(".row:last-of-type input").focus();
    else if (box.contains(document.activeElement) === false && box.isConnected) box.lastChild.focus();
  }

  draw();
  return box;
}

/**
 * A list whose items have several fields. `make()` gives a new item, `cells(path, index)` its fields.
 * The list is removed with its last item, unless `keepsEmpty` is set.
 */
export function rows(form, path, words, make, cells, { keepsEmpty = false } = {}) {
  const list = requireShape(valueAt(form.definition, path) ?? [], [], path);
  list.forEach((item, index) => requireShape(item, make(), `${path}(${index})`));
  const redraw = (index) => {
    form.changed();
    form.draw();
    const box = form.root.querySelector(`[data-path="${CSS.escape(path)}"]`);
    (box.querySelectorAll(".row")[index]?.querySelector("input, select, textarea") ?? box.querySelector(":scope > button")).focus();
  };
  const add = () => {
    setAt(form.definition, path, [...list, make()]);
    redraw(list.length);
  };
  const remove = (index) => {
    setAt(form.definition, path, list.length > 1 || keepsEmpty ? list.filter((_, each) => each !== index) : undefined);
    redraw(Infinity);
  };
  return h("div", { class: "rows", "data-path": path },
    list.map((_, index) => {
      const made = row(cells(`${path}(${index})`, index), () => remove(index), `Remove ${words} ${index + 1}`);
      made.dataset.path = `${path}(${index})`;
      return made;
    }),
    h("button", { type: "button", click: add }, `Add ${words}`));
}

/** Shows messages at a field or a row, and removes the former ones. */
export function mark(place, messages) {
  place.querySelector(":scope > .wrong")?.remove();
  const inputs = place.classList.contains("field") ? place.querySelectorAll("input, select, textarea") : [];
  for (const input of inputs) {
    input.removeAttribute("aria-invalid");
    input.removeAttribute("aria-describedby");
  }
  if (!messages.length) return;
  made += 1;
  const said = h("p", { class: "wrong", id: `wrong-${made}` }, withCode(messages.map(plain).join("; ")));
  place.append(said);
  for (const input of inputs) {
    input.setAttribute("aria-invalid", "true");
    input.setAttribute("aria-describedby", said.id);
  }
}

/** The path in the current format: before 1.5, ports were in `docker`. */
const current = (path) => path.replace("/docker/portMappings", "/portMappings");

/** Shows each of Marathon's details at its field, row or list. Returns those without a place in the form. */
export function place(root, details) {
  const all = [...root.querySelectorAll("[data-path]")];
  const places = new Map(all.map((each) => [current(each.dataset.path), each]));
  for (const each of all) setMistake(each, each.dataset.mistake);
  const messages = new Map();
  const left = [];
  for (const { path, errors } of details) {
    let at = current(path);
    const inside = [...places.keys()].filter((each) => each.startsWith(`${at}/`));
    if (!places.has(at) && inside.length === 1) at = inside[0];
    while (at && !places.has(at)) at = at.replace(/(?:\/[^/(]*|\([^)]*\))$/, "");
    if (at) messages.set(at, [...(messages.get(at) ?? []), ...(at.startsWith(current(path)) ? errors : errors.map((error) => `${current(path).slice(at.length + 1)} ${plain(error)}`))]);
    else left.push({ path, errors });
  }
  for (const [at, said] of messages) mark(places.get(at), said);
  return left;
}
