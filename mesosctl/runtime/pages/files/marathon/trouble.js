// What is wrong with an app or a pod, and how its deployment is going: Marathon's diagnosis, with the evidence.

import { ago, h, withCode } from "../ui.js";
import { resetDelay } from "./actions.js";
import { linkTo, read, versionsPath } from "./api.js";
import { deploymentTools, progress } from "./deployments.js";
import { editFailed } from "./editor.js";
import { lastChange, previousVersion } from "./history.js";
import { mayChange } from "./login.js";
import { printable } from "./logs.js";
import { button, moment, seconds, sentence, shortId, standing, status, tone } from "./parts.js";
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

const isFailedAndUndone = (release) => Boolean(release?.reason) && ["rolling-back", "rolled-back"].includes(release.state);

/** What `trouble` shows beside the diagnosis. A healthy app needs no request. */
export async function loadEvidence({ id, diagnosis: { failing, waiting, deploying, release } }) {
  const isToBlame = isFailedAndUndone(release) && release.failedApp === id;
  const culprit = failing ?? (isToBlame && release.symptom?.taskId ? release.symptom : null);
  const [output, offers, deployment] = await Promise.all([
    culprit && loadOutput(id, culprit),
    waiting && read("v2/queue", { embed: "lastUnusedOffers" }).then(({ queue }) => queue.find((each) => (each.app ?? each.pod).id === id)?.lastUnusedOffers),
    deploying && read("v2/deployments").then((all) => all.find((each) => each.id === deploying.id)),
  ]);
  return { output, offers, deployment };
}

function crashOutput(subject) {
  const { diagnosis: { failing }, evidence: { output } } = subject;
  if (output.error) return h("p", { class: "quiet" }, `${sentence(failing.ending)}. ${output.error}.`);
  const source = [shortId(failing.instance), failing.container].filter(Boolean).join("/");
  return outputFigures(subject, failing.taskId, `of ${source} on ${failing.host}, `, failing.at);
}

/** The end of each log file of a task. `origin` continues the caption after the file's name, and `at` is a time. */
function outputFigures(subject, taskId, origin, at) {
  return subject.evidence.output.ends.map(({ file, text }) => h("figure", { class: "output" },
    h("figcaption", {},
      h("span", {}, `${file} ${origin}`, at ? ago(seconds(at)) : null),
      h("a", { href: linkTo(subject, "logs", { instance: taskId, file }) }, "Full log")),
    h("pre", {}, text || "There is no output.")));
}

async function openFailedDefinition(app, subject) {
  try {
    editFailed(app, subject, await read(`${versionsPath(subject)}/${subject.diagnosis.release.version}`));
  } catch (error) {
    app.complain(error.message);
  }
}

/** Why the latest release was rolled back. The card stays until the next release. */
function failedRelease(app, subject) {
  const { id, diagnosis: { release }, evidence: { output } } = subject;
  const { taskId, host, fix } = release.symptom ?? {};
  const outcome = release.state === "rolled-back" ? "was rolled back" : "is being rolled back";
  return h("section", { class: "card problem wait", "aria-label": "Failed release" },
    h("div", { class: "head" },
      h("h3", {}, `The change of ${moment(release.version)} failed, and ${outcome}`),
      h("div", { class: "tools" },
        h("a", { href: linkTo(subject, "configuration", { against: release.version }) }, "Compare"),
        mayChange(id) ? button("Edit the failed definition", "edit-failed", () => openFailedDefinition(app, subject)) : null)),
    h("p", {}, withCode(`Reason: ${release.failedApp} ${release.reason}`)),
    fix ? h("p", { class: "quiet" }, withCode(`${sentence(fix)}.`)) : null,
    taskId && output?.taskId === taskId ? outputFigures(subject, taskId, `of the failed instance on ${host}`) : null);
}

function stoppedRelease(subject) {
  const { rollbackVersion } = subject.diagnosis.release;
  return h("section", { class: "card wait", "aria-label": "Stopped release" },
    h("div", { class: "head" },
      h("h3", {}, "The last deployment was stopped"),
      rollbackVersion ? h("a", { href: linkTo(subject, "configuration", { against: rollbackVersion }) }, "Last version that worked") : null),
    h("p", {}, "Old instances are still running. If one exits, its replacement gets the new configuration."));
}

function problem(app, subject) {
  const { id, diagnosis, evidence, events } = subject;
  const { failing, unhealthy } = diagnosis;
  const { status: name, message } = standing(diagnosis);
  const fix = diagnosis.symptoms.find((symptom) => symptom.fix)?.fix;
  const previous = previousVersion(events);
  return h("section", { class: `card problem ${tone(name)}`, "aria-label": "Problem" },
    h("div", { class: "head" },
      h("h3", {}, withCode(sentence(message))),
      h("div", { class: "tools" },
        unhealthy ? h("a", { href: linkTo(subject, "logs", { instance: unhealthy.taskId }) }, "Logs of the unhealthy instance") : null,
        previous ? h("a", { href: linkTo(subject, "configuration", { against: previous }) }, "What changed?") : null,
        failing?.nextStartSeconds && mayChange(id) ? button("Start now", "start-now", () => resetDelay(app, id)) : null)),
    fix ? h("p", { class: "quiet" }, withCode(`${sentence(fix)}.`)) : null,
    failing ? crashOutput(subject) : null,
    obstacles(app, diagnosis, { lastUnusedOffers: evidence.offers }));
}

function rollout(app, { diagnosis, evidence: { deployment }, events }) {
  const { deploying, release } = diagnosis;
  const isMove = release?.move && release.deployment === deploying.id;
  const change = lastChange(events);
  return h("section", { class: "card busy", "aria-label": "Deployment" },
    h("div", { class: "head" },
      h("h3", {}, h("a", { href: `#/deployments?id=${deploying.id}` }, isMove ? "Deployment for a drain" : "Deployment"), " ", deploying.stuck ? status("stuck") : null),
      deployment ? deploymentTools(app, deployment, deploying.stuck) : null),
    change?.deployment === deploying.id ? h("p", {}, sentence(change.message), h("span", { class: "quiet" }, change.by ? ` by ${change.by}, ` : ", ", ago(seconds(change.time)))) : null,
    progress(diagnosis),
    deploying.reason === diagnosis.message ? null : h("p", { class: "quiet" }, withCode(sentence(deploying.reason))));
}

/** `subject` has the `evidence` of `loadEvidence`, and its `events`. */
export function trouble(app, subject) {
  const { deploying, release, instances } = subject.diagnosis;
  const cards = [
    standing(subject.diagnosis).message && problem(app, subject),
    isFailedAndUndone(release) && failedRelease(app, subject),
    release?.state === "stopped" && instances.old && stoppedRelease(subject),
    deploying && rollout(app, subject),
  ].filter(Boolean);
  return cards.length ? h("div", { class: "trouble" }, cards) : null;
}
