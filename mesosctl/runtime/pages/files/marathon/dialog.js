// Dialogs: confirmations, with a name to type if the action cannot be undone, and Marathon's errors.

import { h, withCode } from "../ui.js";
import { plain, Refused } from "./api.js";

/** What `act` returns to keep the dialog open for another step. */
export const STAY = Symbol("stay");

/**
 * Shows a dialog. `label` is the button's text, or a function that gives it.
 * The button calls `act(force)` and closes it, or shows the error. If the app is being deployed, the button
 * then offers to force the change. `wrong(error)` may show an error itself, and returns whether it did.
 */
export function show({ title, body, label, act, kind = "primary", size = "", ready = () => true, wrong = () => false, leave = () => true, extra = [] }) {
  const opener = document.activeElement?.dataset?.key;
  const alert = h("div", { class: "error", role: "alert", hidden: true });
  const submit = h("button", { type: "submit", class: kind });
  const cancel = h("button", { type: "button", click: () => asked() && dialog.close() }, "Cancel");
  const heading = h("h2", { id: "dialog-title" }, title);
  let force = false;

  function complain(...content) {
    alert.replaceChildren(...content);
    alert.hidden = !content.length;
    if (content.length) alert.scrollIntoView({ block: "nearest" });
  }

  /** Whether the dialog may close. */
  function asked() {
    const reason = leave();
    if (reason === true) return true;
    complain(`${reason} `, h("button", { type: "button", click: () => dialog.close() }, "Discard"));
    return false;
  }

  function check() {
    submit.disabled = !ready();
    submit.textContent = force ? "Force" : typeof label === "function" ? label() : label;
    submit.className = force ? "danger" : kind;
  }

  /** Withdraws the offer to force a change, which is about to be edited. */
  function unforce() {
    force = false;
    complain();
    check();
  }

  async function go(event) {
    event.preventDefault();
    if (submit.disabled) return;
    submit.disabled = true;
    submit.textContent = `${submit.textContent}…`;
    complain();
    try {
      if ((await act(force)) !== STAY) {
        dialog.close();
        return;
      }
      force = false;
    } catch (error) {
      force = error instanceof Refused && error.deployments.length > 0;
      if (force) complain(`Deployment ${error.deployments.join(", ")} is in progress. Wait for it to finish, or force this change to replace it.`);
      else if (!wrong(error, complain)) complain(...withCode(worded(error)));
    }
    check();
    if (force) submit.focus();
  }

  const dialog = h("dialog", { class: size, "aria-labelledby": "dialog-title", close: closed },
    h("form", { submit: go, input: check, novalidate: true }, heading, alert, h("div", { class: "body" }, body), h("div", { class: "buttons" }, extra, cancel, submit)));
  dialog.addEventListener("cancel", (event) => { if (!asked()) event.preventDefault(); });

  // The dialog belongs to the page on which it was opened.
  const listening = new AbortController();
  addEventListener("hashchange", () => dialog.open && asked() && dialog.close(), { signal: listening.signal });
  addEventListener("beforeunload", (event) => leave() === true || event.preventDefault(), { signal: listening.signal });

  function closed() {
    listening.abort();
    dialog.remove();
    const again = opener && document.querySelector(`[data-key="${CSS.escape(opener)}"]`);
    (again ?? document.querySelector("main")).focus({ preventScroll: true });
  }

  document.body.append(dialog);
  check();
  dialog.showModal();
  return { dialog, check, unforce };
}

/** An error in words. */
function worded(error) {
  const details = (error.details ?? []).map((each) => `${each.path}: ${each.errors.map(plain).join(", ")}`);
  return [error.message, ...details].join("\n");
}

/** Asks for confirmation. With `typed`, the user has to type that text first. */
export function ask({ title, text, label, act, kind, typed = null, body = [], ready = () => true }) {
  const field = typed && h("input", { id: "typed", autocomplete: "off", spellcheck: "false", autofocus: true });
  show({
    title,
    label,
    act,
    kind,
    size: "small",
    body: [text ? h("p", {}, text) : null, body, field ? h("p", {}, h("label", { for: "typed" }, "To confirm, type ", h("strong", {}, typed)), field) : null],
    ready: () => ready() && (!field || field.value.trim() === typed),
  });
}
