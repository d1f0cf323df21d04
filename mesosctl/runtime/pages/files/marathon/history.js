// The history of an app or a pod, and the recent events of all of them, of jobs and of the servers.

import { ago, h } from "../ui.js";
import { linkTo, read } from "./api.js";
import { loadJobFailures } from "./jobs.js";
import { seconds, sentence } from "./parts.js";

/** Kinds of events that make a new version, and those of them that replace the definition. */
const VERSIONING = ["created", "changed", "scaled", "restarted", "rolled-back"];
const REDEFINING = ["changed", "rolled-back"];
const MAX_ACTIVITIES = 200;
const TONES = { deployed: "good", crashed: "bad", unhealthy: "bad", lost: "bad", "job-failed": "bad", server: "wait", cancelled: "wait", killed: "wait", shutdown: "wait", "grace-exceeded": "wait", removed: "wait" };

/** The events of an app or a pod, the newest first. */
export const loadEvents = async (id) => (await read("v2/history", { id })).events.filter((event) => event.id === id).reverse();

export const makesVersion = (event) => VERSIONING.includes(event.kind);

/** The event that made the current version, if it is known. */
export const lastChange = (events) => events.find(makesVersion);

/** The last version before the current configuration, if it is known. */
export function previousVersion(events) {
  const changes = events.filter(makesVersion);
  const index = changes.findIndex((event) => event.kind === "created" || REDEFINING.includes(event.kind));
  return REDEFINING.includes(changes[index]?.kind) ? changes[index + 1]?.version : undefined;
}

/** A list of events. `subjectOf(event)` gives the app or pod, unless it was removed. `named`: each with its id. */
export function timeline(events, subjectOf, named = false) {
  if (!events.length) return h("p", { class: "empty" }, "No events yet.");
  return h("ol", { class: "timeline" }, events.map((event) => {
    const subject = subjectOf(event);
    const name = subject ? h("a", { href: linkTo(subject) }, event.id) : h("strong", {}, event.id);
    const hasLog = subject && event.taskId && event.kind !== "lost";
    return h("li", { class: TONES[event.kind] ?? "busy" },
      ago(seconds(event.time)),
      h("span", {}, named && event.kind !== "server" ? [name, " ", event.message] : sentence(event.message),
        event.by ? h("span", { class: "quiet" }, ` by ${event.by}`) : null,
        hasLog ? [" ", h("a", { href: linkTo(subject, "logs", { instance: event.taskId, file: "stderr" }) }, "stderr")] : null));
  }));
}

/** All events of an app or a pod. */
export const fullHistory = (subject) => [
  timeline(subject.events, () => subject),
  subject.events.length && subject.events.at(-1).kind !== "created" ? h("p", { class: "quiet" }, "Older events are no longer kept.") : null,
];

export const activity = {
  async load() {
    const [{ events }, { diagnoses }, jobFailures] = await Promise.all([read("v2/history", { servers: true, limit: MAX_ACTIVITIES + 1 }), read("v2/diagnoses"), loadJobFailures()]);
    const subjects = new Map(diagnoses.map(({ id, kind }) => [id, { id, kind }]));
    const all = [...events.reverse().map((event) => ({ ...event, subject: subjects.get(event.id) })), ...jobFailures];
    return all.sort((one, other) => other.time.localeCompare(one.time)).slice(0, MAX_ACTIVITIES + 1);
  },
  draw: (_, events) => [
    h("h2", {}, "Activity"),
    events.length > MAX_ACTIVITIES ? h("p", { class: "quiet" }, `Showing the latest ${MAX_ACTIVITIES} events. An app's History tab may have older ones.`) : null,
    timeline(events.slice(0, MAX_ACTIVITIES), (event) => event.subject, true),
  ],
};
