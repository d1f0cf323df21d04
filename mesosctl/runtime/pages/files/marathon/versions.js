// The definition of an app or a pod, its versions with who changed what, and how each differs from the current one.

import { h } from "../ui.js";
import { applyVersion } from "./actions.js";
import { linkTo, read, versionsPath } from "./api.js";
import { diff, lines } from "./diff.js";
import { loadEvents, makesVersion } from "./history.js";
import { mayChange } from "./login.js";
import { button, moment, sentence } from "./parts.js";

export async function loadVersions({ id, kind }, app) {
  const path = versionsPath({ id, kind });
  const [listed, events] = await Promise.all([read(path), loadEvents(id)]);
  const known = (listed.versions ?? listed).sort().reverse();
  const against = app.parameters.get("against");
  return { known, events, other: known.includes(against) ? await read(`${path}/${against}`) : null };
}

/** How a version fared, from its events: a tone and a word, or nothing. */
function outcome(events) {
  const has = (...kinds) => events.some((event) => kinds.includes(event.kind));
  if (has("crashed", "unhealthy")) return ["bad", has("crashed") ? "crashed" : "unhealthy"];
  if (has("cancelled")) return ["wait", "cancelled"];
  return has("deployed") ? ["good", "deployed"] : [];
}

function entry(subject, version, chosen) {
  const events = subject.events.filter((event) => event.version === version);
  const change = events.find(makesVersion);
  const [tone, word] = outcome(events);
  const isCurrent = version === subject.spec.version;
  return h("li", {}, h("a", { href: linkTo(subject, "configuration", isCurrent ? {} : { against: version }), "aria-current": version === chosen ? "true" : null },
    h("span", { class: "what" }, change ? sentence(change.message) : "Earlier version"),
    h("small", { class: "quiet" }, moment(version), change?.by ? ` by ${change.by}` : null),
    h("span", { class: "marks" }, isCurrent ? h("span", { class: "state busy" }, "current") : null, " ", word ? h("span", { class: `state ${tone}` }, word) : null)));
}

export function versions(app, subject) {
  const { id, spec, known, other } = subject;
  const details = other ? [
    h("div", { class: "head" },
      h("p", {}, `From ${moment(other.version)} (−) to the current version (+)`),
      mayChange(id) ? button("Roll back to this version", "apply", () => applyVersion(app, subject, other, moment(other.version)), { kind: "primary" }) : null),
    diff(other, spec),
  ] : h("pre", { class: "code", tabindex: "0", role: "region", "aria-label": "Definition" }, lines(spec).join("\n"));
  return h("div", { class: "versions" },
    h("ol", { "aria-label": "Versions" }, known.map((version) => entry(subject, version, (other ?? spec).version))),
    h("div", {}, details));
}
