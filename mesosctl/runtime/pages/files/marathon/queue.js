// Instances and runs of jobs that wait to be started, and what the last offers lacked.

import { ago, counted, h, megabytes, number, table, withCode } from "../ui.js";
import { linkTo, read, to } from "./api.js";
import { loadWaitingRuns } from "./jobs.js";
import { seconds, sentence, status } from "./parts.js";

/** Marathon's reasons in words, in the order in which offers are tried. */
const REASONS = {
  UnfulfilledRole: "Role",
  UnfulfilledConstraint: "Constraints",
  NoCorrespondingReservationFound: "Reservation",
  AgentMaintenance: "Maintenance",
  AgentUndergoingMaintenance: "Maintenance",
  InsufficientCpus: "CPUs",
  InsufficientMemory: "Memory",
  InsufficientDisk: "Disk",
  InsufficientGpus: "GPUs",
  InsufficientPorts: "Ports",
  DockerDown: "Docker",
};
const RESOURCES = { cpus: "CPUs", mem: "Memory", disk: "Disk", gpus: "GPUs" };
const reason = (name) => REASONS[name] ?? name.replace(/([a-z])([A-Z])/g, "$1 $2").toLowerCase();

function amounts(offer) {
  const total = (name) => offer.resources.filter((each) => each.name === name).reduce((sum, each) => sum + (typeof each.scalar === "number" ? each.scalar : (each.scalar?.value ?? 0)), 0);
  return `${number(total("cpus"))} CPUs, ${megabytes(total("mem"))}, ${megabytes(total("disk"))} disk`;
}

/** What rules out the agents, unless the diagnosis' message says it all, and the last offers. `item` is the app's in the launch queue. */
export function obstacles(app, { id, waiting }, item) {
  const offers = item?.lastUnusedOffers ?? [];
  const amount = (name, value) => (name === "mem" || name === "disk" ? megabytes(value) : number(value));
  const checks = [
    ...(waiting?.constraints ?? []).map((each) => [h("code", {}, each.constraint.join(":")), each.agents, `matches ${number(each.agents)} of ${counted(waiting.agents, "agent")}`]),
    ...(waiting?.shortages ?? []).map((each) => [RESOURCES[each.resource], each.largestOffer >= each.needed, `needs ${amount(each.resource, each.needed)}, largest offer ${amount(each.resource, each.largestOffer)}`]),
  ];
  return [
    checks.length > 1 ? h("ul", { class: "reasons" }, checks.map(([what, met, words]) => h("li", {}, what, " ", h("span", { class: `state ${met ? "good" : "bad"}` }, words)))) : null,
    offers.length ? h("details", { "data-key": `offers-${id}` }, h("summary", {}, offers.length === 1 ? "Last declined offer" : `Last ${number(offers.length)} declined offers`),
      table(app, `offers-${id}`, [
        ["Host", (each) => each.offer.hostname],
        ["Lacking", (each) => each.reason.map(reason).join(", "), "wide"],
        ["Offered", (each) => amounts(each.offer), "wide"],
        ["Attributes", (each) => each.offer.attributes.map((item) => `${item.name}: ${item.text ?? item.scalar ?? (item.set ?? []).join(" ")}`).join(", "), "wide"],
        ["When", (each) => ago(seconds(each.timestamp))],
      ], offers)) : null,
  ];
}

const card = (title, what, since, message, details = null) => h("section", { class: "card" },
  h("div", { class: "head" }, h("h3", {}, title), h("span", { class: "quiet" }, `${what}, queued `, ago(seconds(since)))),
  h("p", {}, withCode(sentence(message ?? "waiting for the next offer"))),
  details);

function appCard(app, { diagnosis, ...item }) {
  const title = [h("a", { href: linkTo(diagnosis) }, diagnosis.id), " ", status(diagnosis.status)];
  return card(title, counted(item.count, "instance"), item.since, diagnosis.message, obstacles(app, diagnosis, item));
}

const runCard = ({ id, jobId, since, message }) => card([h("a", { href: to("jobs", jobId) }, jobId), " ", status("waiting")], `Job run ${id}`, since, message);

export const queue = {
  async load() {
    const [{ queue }, runs] = await Promise.all([read("v2/queue", [["embed", "lastUnusedOffers"], ["embed", "diagnosis"]]), loadWaitingRuns()]);
    return { items: queue.map(({ diagnosis, count, since, lastUnusedOffers }) => ({ diagnosis, count, since, lastUnusedOffers })), runs };
  },
  busy: ({ items, runs }) => items.length + runs.length > 0,
  draw: (app, { items, runs }) => [
    h("h2", {}, "Queue"),
    items.map((item) => appCard(app, item)),
    runs.map(runCard),
    items.length + runs.length ? null : h("p", { class: "empty" }, "Nothing is waiting."),
  ],
};
