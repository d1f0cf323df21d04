// Create and edit an app, by the form or as JSON: two views of one definition. A pod is edited as JSON.
// Nothing is sent before the user has seen Marathon's verdict.

import { h, withCode } from "../ui.js";
import { change, plain, Refused, to, WITH_ROLLBACK } from "./api.js";
import { Basis } from "./basis.js";
import { show, STAY } from "./dialog.js";
import { diffFromCurrent } from "./diff.js";
import { listMistakes, place, WrongShape } from "./fields.js";
import { Form } from "./form.js";
import { definition as given } from "./definition.js";
import { isEqual } from "./merge.js";
import { isAccepted, judge, verdictView } from "./verdict.js";

const TAB = "  ";
const began = (group) => (group === "/" ? "/" : `${group}/`);

/** The kinds of definition: their addresses, and what a new one starts as. */
const APP = {
  title: "New application",
  link: "apps",
  list: "v2/apps",
  query: { partialUpdate: false },
  fresh: (group) => ({ id: began(group), cpus: 0.1, mem: 128, instances: 1 }),
  form: true,
};
const POD = {
  title: "New pod",
  link: "pods",
  list: "v2/pods",
  query: {},
  fresh: (group) => ({ id: began(group), containers: [{ name: "main", exec: { command: { shell: "" } }, resources: { cpus: 0.1, mem: 64 } }], scaling: { kind: "fixed", instances: 1 } }),
  form: false,
};
const text = (definition) => JSON.stringify(definition, null, TAB.length);

const absolute = (id) => `/${String(id).replace(/^\/+|\/+$/g, "")}`;

const askToCorrect = (count) => (count === 1 ? "Please correct the field below." : `Please correct ${count} fields below.`);

const YAML_KEY = /^[ -]*\w+:(\s|$)/m;

/** The parsed JSON as `value`, or the error as `wrong`. */
function parsed(source) {
  try {
    const value = JSON.parse(source);
    if (value === null || typeof value !== "object" || Array.isArray(value)) return { wrong: "A definition must be an object: { … }." };
    return { value };
  } catch (error) {
    // Neither browsers nor the hosts have a parser for YAML.
    if (YAML_KEY.test(source) && !/^\s*[{[]/.test(source)) {
      return { wrong: "This editor accepts only JSON. To deploy YAML, save it in a file, and run `mesosctl app apply FILE`." };
    }
    return { wrong: `Invalid JSON. ${error.message}` };
  }
}

/** Edits an app, or a new one in `group` if `shown` is null. */
export const edit = (app, shown, group = "/") => editor(app, APP, shown, group);

/** The same for a pod. */
export const editPod = (app, shown, group = "/") => editor(app, POD, shown, group);

/** Edits an app or a pod, starting from `failed`, the definition of a release that was rolled back. Later scaling is kept. */
export function editFailed(app, { kind, spec }, failed) {
  const count = kind === "pod" ? { scaling: spec.scaling } : { instances: spec.instances };
  editor(app, kind === "pod" ? POD : APP, spec, "/", { ...given(failed), ...count });
}

function editor(app, kind, shown, group, draft = null) {
  /** The definition without the user's changes. */
  let base = shown ? given(shown) : kind.fresh(group);
  let definition = structuredClone(draft ?? base);
  const basis = shown && new Basis(shown);
  let form = null;
  let asForm = kind.form;
  let details = [];
  let reviewing = false;

  const area = h("textarea", { class: "code", rows: 24, spellcheck: "false", autocomplete: "off", "aria-label": "Definition as JSON", input: typed });
  const unread = h("p", { class: "wrong", id: "json-wrong" });
  const found = h("ul", { class: "wrong" });
  const json = h("div", { class: "json" }, found, area, unread, h("small", { class: "quiet" }, "Accepts every field of a Marathon app, including older formats. Press Tab to leave the editor."));
  const panel = h("div", { role: kind.form ? "tabpanel" : null, "aria-label": kind.form ? "Definition" : null });
  const tabs = [["Form", true], ["JSON", false]].map(([title, wanted]) => h("button", { type: "button", role: "tab", click: () => turn(wanted), keydown: (event) => /Arrow(Left|Right)/.test(event.key) && turn(!asForm, true) }, title));

  function typed() {
    const { value, wrong } = parsed(area.value);
    unread.replaceChildren(...withCode(wrong ?? "").filter(Boolean));
    area.toggleAttribute("aria-invalid", Boolean(wrong));
    if (value) definition = value;
    opened?.check();
  }

  const readable = () => asForm || !unread.textContent;

  /** Moves the focus to the first mistake that the form has found by itself, and returns how many there are. */
  function focusMistake() {
    const mistakes = asForm ? listMistakes(form.root) : [];
    mistakes[0]?.querySelector("input, textarea").focus();
    return mistakes.length;
  }

  /** Builds the form, and returns whether it can show the definition. If not, `details` says why. */
  function buildForm() {
    details = details.filter((detail) => !(detail instanceof WrongShape));
    try {
      form = new Form(definition, Boolean(shown), () => opened?.check());
      return true;
    } catch (error) {
      if (!(error instanceof WrongShape)) throw error;
      details = [error];
      return false;
    }
  }

  function turn(wanted, focus = false) {
    if (wanted !== asForm && !readable()) {
      area.focus();
      return;
    }
    if (form && focusMistake()) return;
    asForm = wanted && buildForm();
    tabs.forEach((tab, index) => {
      tab.setAttribute("aria-selected", String((index === 0) === asForm));
      tab.tabIndex = (index === 0) === asForm ? 0 : -1;
    });
    if (asForm) {
      panel.replaceChildren(form.root);
    } else {
      area.value = text(definition);
      unread.textContent = "";
      panel.replaceChildren(json);
    }
    if (focus) tabs[asForm ? 0 : 1].focus();
    complain();
  }

  /** Each of Marathon's details at its field; in the JSON all of them, to be gone to. */
  function complain() {
    const left = asForm ? place(form.root, details) : [];
    found.replaceChildren(...details.map((each) => h("li", {}, h("button", { type: "button", class: "plain", click: () => go(each.path) }, each.path), ": ", withCode(each.errors.map(plain).join("; ")))));
    return left;
  }

  /** Selects the last name of a path in the JSON. */
  function go(path) {
    const names = [...path.matchAll(/[^/()]+/g)].map(([each]) => each).filter((each) => !/^\d+$/.test(each));
    let at = 0;
    let length = 0;
    for (const each of names) {
      const next = area.value.indexOf(`"${each}"`, at);
      if (next < 0) break;
      at = next;
      length = each.length + 2;
    }
    area.focus();
    area.setSelectionRange(at, at + length);
  }

  function wrong(error, say) {
    if (!(error instanceof Refused)) return false;
    details = error.details;
    if (error.status === 409 && !details.length) details = [{ path: "/id", errors: [error.message] }];
    if (details.length) review(null);
    const left = complain();
    const here = asForm ? details.length > left.length : details.length > 0;
    if (!here) return false;
    const lines = [asForm ? askToCorrect(details.length) : "Please correct the definition.", ...left.map((each) => `${each.path}: ${each.errors.map(plain).join("; ")}`)];
    say(...withCode(lines.join("\n")));
    panel.querySelector("[aria-invalid]:not(:disabled), .wrong ~ input, .row:has(> .wrong) input")?.focus();
    return true;
  }

  /** Shows `content` instead of the fields; with null, the fields again. */
  function review(content) {
    reviewing = Boolean(content);
    fields.hidden = reviewing;
    changes.hidden = back.hidden = !reviewing;
    changes.replaceChildren(...(content ?? []));
    (reviewing ? changes : panel.querySelector("input:not(:disabled), textarea"))?.focus();
  }

  /** Whether the user has seen the verdict, and the differences from the current version. If not, shows them. */
  async function reviewed(id) {
    const merged = await basis?.rebase(definition);
    if (merged) {
      definition = merged;
      base = given(basis.spec);
      turn(asForm);
      review(null);
    }
    if (reviewing) return true;

    const verdict = await judge({ [kind.link]: [{ ...definition, id }], createOnly: !shown });
    review([...verdictView(verdict), ...(shown ? diffFromCurrent(base, definition) : [])]);
    if (merged) basis.notice.scrollIntoView({ block: "nearest" });
    return false;
  }

  async function save(force) {
    details = [];
    complain();
    const mistakes = focusMistake();
    if (mistakes) throw new Error(askToCorrect(mistakes));

    const id = absolute(definition.id ?? shown.id);
    if (shown && id !== shown.id) {
      const errors = [`must stay ${shown.id}; to rename it, create a new one and destroy this one`];
      throw new Refused(422, { details: [{ path: "/id", errors }] });
    }
    if (shown && reviewing && (await basis.isStored({ ...definition, id }))) {
      app.say(`${id} already has this definition.`);
      return app.again();
    }

    if (!(await reviewed(id))) return STAY;
    if (!shown) await change("POST", kind.list, { body: definition, force });
    else if (!(await basis.put(definition, { query: { ...kind.query, ...WITH_ROLLBACK }, force }))) return save(false);
    app.say(shown ? `Deploying the new version of ${id}.` : `Deploying ${id}.`);
    if (shown) await app.again();
    else location.hash = to(kind.link, id);
  }

  const labels = shown ? { review: "Review the change", deploy: "Deploy the change" } : { review: "Review", deploy: "Create" };
  let opened = null;
  const fields = h("div", {}, kind.form ? h("div", { role: "tablist", class: "switch", "aria-label": "How to edit" }, tabs) : null, panel);
  const changes = h("div", { class: "review", tabindex: "-1", hidden: true });
  const back = h("button", { type: "button", hidden: true, click: () => { review(null); opened.unforce(); } }, "Back");
  turn(asForm);
  opened = show({
    title: shown ? `Edit ${shown.id}` : kind.title,
    label: () => (reviewing ? labels.deploy : labels.review),
    size: "large",
    body: [basis?.notice, fields, changes],
    extra: back,
    act: save,
    wrong,
    ready: () => readable() && isAccepted(changes) && (Boolean(shown) || /[^/]$/.test(String(definition.id ?? ""))),
    leave: () => (area.isConnected && unread.textContent) || !isEqual(definition, draft ?? base) ? "You have unsaved changes." : true,
  });
  panel.querySelector("input:not(:disabled), textarea")?.focus();
}
