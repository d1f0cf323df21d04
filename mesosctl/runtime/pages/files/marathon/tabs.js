// The page of an app or a pod: its name, status and buttons, what is wrong with it, and a tab with details.

import { h, megabytes, number } from "../ui.js";
import { access, mainUrl, warnings } from "./access.js";
import { destroy, destroyPod, restart, resume, scale, suspend } from "./actions.js";
import { linkTo, read } from "./api.js";
import { appInstances } from "./app.js";
import { edit, editPod } from "./editor.js";
import { fullHistory, loadEvents, timeline } from "./history.js";
import { mayChange } from "./login.js";
import { loadSources, logViewer } from "./logs.js";
import { countDisconnected } from "./outages.js";
import { button, crumbs, healthBar, healthOf, labelLinks, standing, status } from "./parts.js";
import { podInstances } from "./pods.js";
import { loadSubject, needs } from "./subject.js";
import { loadEvidence, trouble } from "./trouble.js";
import { currentUsage } from "./usage.js";
import { loadVersions, versions } from "./versions.js";

const TITLES = { "": "Overview", logs: "Logs", history: "History", configuration: "Configuration" };
const RECENT_EVENTS = 5;

function tools(app, { id, kind, spec }) {
  if (!mayChange(id)) return null;
  const isPod = kind === "pod";
  return h("div", { class: "tools" },
    button("Scale", "scale", () => scale(app, spec)),
    button("Edit", "edit", () => (isPod ? editPod : edit)(app, spec)),
    isPod ? null : [
      button("Restart", "restart", () => restart(app, spec), { disabled: !spec.instances }),
      spec.instances ? button("Suspend", "suspend", () => suspend(app, spec)) : button("Resume", "resume", () => resume(app, spec)),
    ],
    button("Destroy", "destroy", () => (isPod ? destroyPod : destroy)(app, spec), { kind: "danger" }));
}

function head(app, subject, tab) {
  const { id, kind, spec, diagnosis } = subject;
  const { desired, running, healthy, old } = diagnosis.instances;
  const { cpus, mem, images } = needs(spec);
  const unconfirmed = countDisconnected(id);
  const counts = [`${number(running)} of ${number(desired)} ${old ? "new ones " : ""}running`, running && healthy !== null && `${number(healthy)} healthy`, old && `${number(old)} old`, unconfirmed && `${number(unconfirmed)} of them unconfirmed`];
  return [
    crumbs(id),
    h("div", { class: "head" }, h("div", { class: "title" }, h("h2", {}, id), status(standing(diagnosis).status)), tools(app, subject)),
    h("p", { class: "totals" },
      h("span", {}, healthBar(healthOf(diagnosis)), " ", counts.filter(Boolean).join(", ")),
      h("span", { class: "quiet" }, `${kind === "pod" ? "Pod, " : ""}${number(cpus)} CPUs and ${megabytes(mem)} each`),
      images.map((image) => h("code", { class: "quiet" }, image)),
      h("span", {}, labelLinks(spec.labels, Boolean(mainUrl(diagnosis))))),
    h("nav", { class: "tabs", "aria-label": `Of this ${kind}` }, Object.entries(TITLES).map(([part, title]) => h("a", { href: linkTo(subject, part), "aria-current": part === tab ? "page" : null }, title))),
  ];
}

/** The view of a tab. `load(subject, app)` gives what `draw(app, subject)` needs beyond the subject itself. */
const tab = (name, load, draw) => ({
  async load(app, kind, id) {
    const subject = await loadSubject(kind, id);
    return { ...subject, ...(await load(subject, app)) };
  },
  busy: ({ diagnosis }) => Boolean(diagnosis.cause || diagnosis.deploying || diagnosis.urls?.some((url) => url.state === "pending")),
  draw: (app, subject) => [head(app, subject, name), draw(app, subject)],
});

async function loadOverview(subject, app) {
  const [events, evidence, overview] = await Promise.all([loadEvents(subject.id), loadEvidence(subject), read("v2/overview", { id: subject.id })]);
  return { events, evidence, overview, usage: currentUsage(app, subject) };
}

const overview = (app, subject) => [
  trouble(app, subject),
  warnings(subject),
  access(subject),
  (subject.kind === "pod" ? podInstances : appInstances)(app, subject),
  subject.events.length ? [h("h3", {}, "Recent events"), timeline(subject.events.slice(0, RECENT_EVENTS), () => subject)] : null,
];

export const tabs = {
  instances: tab("", loadOverview, overview),
  logs: tab("logs", loadSources, logViewer),
  history: tab("history", async ({ id }) => ({ events: await loadEvents(id) }), (_, subject) => fullHistory(subject)),
  configuration: tab("configuration", loadVersions, versions),
};
