// Marathon's verdict on a change, before anything is changed: refusals, probable mistakes, warnings and consequences.

import { counted, facts, h, number, withCode } from "../ui.js";
import { change, Refused, STARTUP_CHECK } from "./api.js";
import { sentence } from "./parts.js";

const LOCKED = "locked";
const ID_TAKEN = "id-taken";
const ROLLBACK_LIMIT = `A new instance counts as working once it has run for ${STARTUP_CHECK.stableSeconds} s and passes its health checks, if it has any. `
  + "If it fails before that, the change is rolled back. A crash after the deployment has finished is not rolled back.";
const NAMES = { urls: "URL", ports: "Service port", names: "Name", vips: "VIP", volumes: "Volume" };

/** The verdict on a `Change`. Throws Refused, as the real request would, unless only a deployment is in the way. */
export async function judge(wanted) {
  const verdict = await change("POST", "v2/verdict", { body: wanted });
  const refusals = verdict.refusals.filter((finding) => finding.code !== LOCKED);
  if (refusals.length) {
    const details = refusals.map((finding) => ({ path: finding.code === ID_TAKEN ? "/id" : finding.field, errors: [advice(finding)] }));
    throw new Refused(refusals[0].status, { message: "Marathon refuses this change.", details });
  }
  return verdict.refusals.length && !wanted.force ? judge({ ...wanted, force: true }) : verdict;
}

const advice = ({ message, fix }) => (fix ? `${message}; ${fix}` : message);

const findings = (list) => h("ul", { class: "findings" }, list.map((finding) =>
  h("li", {}, finding.field === "/" ? withCode(sentence(advice(finding))) : [h("code", {}, finding.field), " ", withCode(advice(finding))])));

/** What happens to the instances. */
function action({ action: name, instancesBefore: before = 0, instancesAfter: after = 0, restarts = 0 }) {
  if (name === "create") return `Created with ${counted(after, "instance")}`;
  if (name === "destroy") return `Destroyed with ${counted(before, "instance")}`;
  const parts = [restarts && `${counted(restarts, "instance")} will restart`, before !== after && `scaled from ${number(before)} to ${number(after)}`];
  return sentence(parts.filter(Boolean).join(", ") || "no instance will restart");
}

function consequences(of) {
  const rows = Object.entries(NAMES).flatMap(([field, title]) => {
    const { gained = [], lost = [] } = of[field] ?? {};
    const loss = field === "volumes" ? "will be released with its data" : "will no longer be served";
    return [
      ...lost.map((name) => [title, h("strong", { class: "lost" }, `${name} ${loss}`)]),
      ...gained.map((name) => [title, `${name} is new`]),
    ];
  });
  return facts([[of.id, action(of)], ...rows, ...(of.notes ?? []).map((note) => ["Note", note])]);
}

const mistakesView = (mistakes) => h("section", { class: "card bad", "aria-label": "Probable mistakes" },
  h("h3", {}, counted(mistakes.length, "probable mistake")),
  findings(mistakes),
  h("label", { class: "check" }, h("input", { type: "checkbox", name: "accept" }), "Deploy it anyway"));

/** The verdict for people. With mistakes it has a checkbox named `accept`, with which the user overrules them. */
export function verdictView({ mistakes, warnings, consequences: all, overridden }) {
  return [
    mistakes.length ? mistakesView(mistakes) : null,
    warnings.length ? h("section", { class: "card wait", "aria-label": "Warnings" }, h("h3", {}, counted(warnings.length, "warning")), findings(warnings)) : null,
    h("section", { class: "card", "aria-label": "Consequences" },
      h("h3", {}, "Consequences"),
      all.map(consequences),
      all.some((each) => each.restarts) ? h("p", { class: "quiet" }, ROLLBACK_LIMIT) : null,
      overridden.length ? h("p", {}, `Deployment ${overridden.join(", ")} is in progress, and would have to be replaced.`) : null),
  ].filter(Boolean);
}

/** Whether the mistakes that `verdictView` shows within an element, if any, have been accepted. */
export const isAccepted = (element) => element.querySelector("[name=accept]")?.checked ?? true;

/**
 * For a dialog without a review step. `allows(wanted)` says whether a `Change` may be made: it has no probable mistakes,
 * or the user has accepted them. Otherwise it shows them in `view`. Refusals are left to the real request.
 */
export function createGuard() {
  const view = h("div", { class: "review" });
  let shown = "";

  async function allows(wanted) {
    const { mistakes } = await change("POST", "v2/verdict", { body: { ...wanted, force: true } });
    const question = JSON.stringify([wanted, mistakes]);
    if (question !== shown) view.replaceChildren(...(mistakes.length ? [mistakesView(mistakes)] : []));
    shown = question;
    return isAccepted(view);
  }
  return { view, allows };
}
