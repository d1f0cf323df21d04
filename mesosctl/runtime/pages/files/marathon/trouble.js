// What is wrong with an app or a pod, and how its deployment is going: Marathon's diagnosis, with the evidence.

import { ago, h } from "../ui.js";
import { resetDelay } from "./actions.js";
import { linkTo, read } from "./api.js";
import { deploymentTools, progress } from "./deployments.js";
import { lastChange, previousVersion } from "./history.js";
import { mayChange } from "./login.js";
import { printable } from "./logs.js";
import { button, seconds, sentence, shortId, standing, status, tone } from "./parts.js";
import { obstacles } from "./queue.js";

const TAIL_LINES = 10;
const SEARCHED_BYTES = 131_072;
const SHOWN_CHARACTERS = 8192;

/** The last lines of the task that crashed last. They do not change any more, so they are read once. */
let lastOutput = null;

async function loadOutput(id, { taskId }) {
  if (lastOutput?.taskId === taskId) return lastOutput;
  try {
    // Programs write their last words to either file.
    const tail = (file) => read("v2/logs", { id, instance: taskId, file, tail: TAIL_LINES, executor: false, length: SEARCHED_BYTES });
    const logs = await Promise.all(["stderr", "stdout"].map(tail));
    const ends = logs.map((log) => ({ file: log.file, text: printable(log.data.slice(-SHOWN_CHARACTERS)).trimEnd() }));
    const written = ends.filter((end) => end.text);
    const output = { taskId, ends: written.length ? written : ends.slice(0, 1) };
    if (logs[0].ended) lastOutput = output;
    return output;
  } catch (error) {
    return { error: error.message };
  }
}

/** What `trouble` shows beside the diagnosis. A healthy app needs no request. */
export async function loadEvidence({ id, diagnosis: { failing, waiting, deploying } }) {
  const [output, offers, deployment] = await Promise.all([
    failing && loadOutput(id, failing),
    waiting && read("v2/queue", { embed: "lastUnusedOffers" }).then(({ queue }) => queue.find((each) => (each.app ?? each.pod).id === id)?.lastUnusedOffers),
    deploying && read("v2/deployments").then((all) => all.find((each) => each.id === deploying.id)),
  ]);
  return { output, offers, deployment };
}

function crashOutput(subject) {
  const { diagnosis: { failing }, evidence: { output } } = subject;
  if (output.error) return h("p", { class: "quiet" }, `${sentence(failing.ending)}. ${output.error}.`);
  const source = [shortId(failing.instance), failing.container].filter(Boolean).join("/");
  return output.ends.map(({ file, text }) => h("figure", { class: "output" },
    h("figcaption", {},
      h("span", {}, `${file} of ${source} on ${failing.host}, `, ago(seconds(failing.at))),
      h("a", { href: linkTo(subject, "logs", { instance: failing.taskId, file }) }, "Full log")),
    h("pre", {}, text || "There is no output.")));
}

function problem(app, subject) {
  const { id, diagnosis, evidence, events } = subject;
  const { failing, unhealthy } = diagnosis;
  const { status: name, message } = standing(diagnosis);
  const fix = diagnosis.symptoms.find((symptom) => symptom.fix)?.fix;
  const previous = previousVersion(events);
  return h("section", { class: `card problem ${tone(name)}`, "aria-label": "Problem" },
    h("div", { class: "head" },
      h("h3", {}, sentence(message)),
      h("div", { class: "tools" },
        unhealthy ? h("a", { href: linkTo(subject, "logs", { instance: unhealthy.taskId }) }, "Logs of the unhealthy instance") : null,
        previous ? h("a", { href: linkTo(subject, "configuration", { against: previous }) }, "What changed?") : null,
        failing?.nextStartSeconds && mayChange(id) ? button("Start now", "start-now", () => resetDelay(app, id)) : null)),
    fix ? h("p", { class: "quiet" }, `${sentence(fix)}.`) : null,
    failing ? crashOutput(subject) : null,
    obstacles(app, diagnosis, { lastUnusedOffers: evidence.offers }));
}

function rollout(app, { diagnosis, evidence: { deployment }, events }) {
  const { deploying } = diagnosis;
  const change = lastChange(events);
  return h("section", { class: "card busy", "aria-label": "Deployment" },
    h("div", { class: "head" },
      h("h3", {}, h("a", { href: `#/deployments?id=${deploying.id}` }, "Deployment"), " ", deploying.stuck ? status("stuck") : null),
      deployment ? deploymentTools(app, deployment, deploying.stuck) : null),
    change?.deployment === deploying.id ? h("p", {}, sentence(change.message), h("span", { class: "quiet" }, change.by ? ` by ${change.by}, ` : ", ", ago(seconds(change.time)))) : null,
    progress(diagnosis),
    deploying.reason === diagnosis.message ? null : h("p", { class: "quiet" }, sentence(deploying.reason)));
}

/** `subject` has the `evidence` of `loadEvidence`, and its `events`. */
export function trouble(app, subject) {
  const cards = [standing(subject.diagnosis).message && problem(app, subject), subject.diagnosis.deploying && rollout(app, subject)].filter(Boolean);
  return cards.length ? h("div", { class: "trouble" }, cards) : null;
}
