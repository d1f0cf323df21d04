// Pieces that several views show: status, health bars, labels, the way through the groups, links to the master's page.

import { address, h, number } from "../ui.js";
import { groupLink, linkTo, name } from "./api.js";
import { countDisconnected, describeDisconnected } from "./outages.js";

/** The statuses of `standing`, the worst first. */
export const STATUSES = ["failing", "unhealthy", "unserved", "waiting", "partly served", "unconfirmed", "deploying", "starting", "running", "suspended"];

const TONES = {
  running: "good", served: "good", unserved: "bad", "not served": "bad", pending: "busy", healthy: "good", stable: "good", unhealthy: "bad", failing: "bad", stuck: "bad", delayed: "bad",
  deploying: "busy", starting: "busy", suspended: "off", "not found": "off", "no checks": "off",
};

export const tone = (text) => TONES[text] ?? "wait";
export const status = (text) => h("span", { class: `state ${tone(text)}` }, text);

/** Marathon fails no release for these, because another load balancer or another URL may serve the app. */
const DOUBTS = ["other-group", "port-in-use"];

/**
 * The status and the cause to show: those of the diagnosis, except that an app is not green if one of its agents is
 * disconnected, a URL is doubtful, or an ingress host is silent.
 */
export function standing({ id, status: name, message, urls = [] }) {
  if (name !== "running") return { status: name, message };
  if (countDisconnected(id)) return { status: "unconfirmed", message: describeDisconnected(id) };
  const doubtful = urls.find((url) => DOUBTS.includes(url.reason));
  if (!doubtful) return { status: urls.some((url) => url.required && url.state === "unknown" && url.hosts.length) ? "unconfirmed" : name };
  return { status: urls.some((url) => url.state === "served") ? "partly served" : "unserved", message: [doubtful.url, doubtful.message].filter(Boolean).join(": ") };
}

/** A message of Marathon as the beginning of a sentence. */
export const sentence = (text) => (/^\w+:\/\//.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1));

/** How many of a diagnosis' desired instances are in each state. "running" ones have no result of a health check. */
export function healthOf(diagnosis) {
  const { instances, failing, unhealthy } = diagnosis;
  let left = instances.desired;
  const take = (count) => {
    const taken = Math.min(left, Math.max(0, count));
    left -= taken;
    return taken;
  };
  const unconfirmed = countDisconnected(diagnosis.id);
  const healthy = Math.max(0, (instances.healthy ?? 0) - unconfirmed);
  return {
    unhealthy: take(unhealthy?.instances ?? 0),
    failing: take(failing?.instances ?? 0),
    unserved: take(standing(diagnosis).status === "unserved" ? instances.running : 0),
    unconfirmed: take(unconfirmed),
    healthy: take(healthy),
    running: take(instances.running - unconfirmed - healthy - (unhealthy?.instances ?? 0) - (failing?.instances ?? 0)),
    old: take(instances.old),
    missing: left,
  };
}

/** A bar of the counts of `healthOf`, with a text for screen readers. */
export function healthBar(health) {
  const parts = Object.entries(health).filter(([, count]) => count);
  const words = parts.map(([kind, count]) => `${number(count)} ${kind}`).join(", ") || "no instances";
  return h("span", { class: "health", role: "img", "aria-label": words, title: words }, parts.map(([kind, count]) => {
    const part = h("span", { class: kind });
    part.style.flexGrow = count;
    return part;
  }));
}

/** Labels, each a link to all that have it. Those for the ingress are left out where the URL is shown. */
export const labelLinks = (labels = {}, hasUrl = false) => Object.entries(labels).filter(([key]) => !(hasUrl && key.startsWith("HAPROXY_"))).map(([key, value]) =>
  h("a", { class: "label", href: address("#/", { label: `${key}=${value}` }) }, value ? `${key}=${value}` : key));

/** The part of an instance's id that tells it from the app's others. */
export const shortId = (id) => id.match(/([0-9a-f]{8})(?:-[0-9a-f]{4}){3}-/)?.[1] ?? id;

/** The groups above an id, as links, and its own name. */
export function crumbs(id, more = []) {
  const steps = id.split("/").slice(1).filter(Boolean);
  const links = [h("a", { href: "#/" }, "Applications")];
  steps.slice(0, -1).forEach((step, index) => links.push(h("a", { href: groupLink(`/${steps.slice(0, index + 1).join("/")}`) }, step)));
  if (steps.length) links.push(more.length ? more[0] : h("span", { "aria-current": "page" }, name(id)));
  return h("nav", { class: "crumbs", "aria-label": "Groups" }, [...links, ...more.slice(1)].map((link, index) => [index ? h("span", { class: "quiet", "aria-hidden": "true" }, "/") : null, link]));
}

/** A link into the master's page, or null without a master. `info` is `/v2/info`. */
export function masterLink(info, parts, text, label = null) {
  const master = info.marathon_config.mesos_leader_ui_url;
  if (!/^https?:\/\//.test(master ?? "")) return null;
  return outward(`${master.replace(/\/+$/, "")}/#/${parts.map(encodeURIComponent).join("/")}`, text, label);
}

/** Links to the logs of a task, and to its sandbox. */
export const taskLinks = (subject, agent, executor, task) => h("span", { class: "links" },
  h("a", { href: linkTo(subject, "logs", { instance: task }), "aria-label": `Logs of ${task}` }, "Logs"),
  masterLink(subject.info, ["agents", agent, "frameworks", subject.info.frameworkId, "executors", executor, ...(subject.kind === "pod" ? ["tasks", task] : []), "browse"], "Sandbox", `Sandbox of ${task}`));

/** Whether the name of a port suggests HTTP. */
export const isHttpName = (text) => /^(http|web|ui|api)(?!s)/.test(text ?? "");

/** A port on a host: a link only if a browser can open it. */
export function portLink(host, port, label, isHttp = isHttpName(label)) {
  const place = host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
  return h("span", { class: "port" }, label ? `${label} ` : null, isHttp ? outward(`http://${place}`, String(port), `Port ${port} of ${host}`) : String(port));
}

/** A link that leaves this page. */
export const outward = (href, text, label = null) => h("a", { href, target: "_blank", rel: "noopener noreferrer", "aria-label": label }, text);

/** A moment as Marathon writes it, as seconds since 1970. */
export const seconds = (text) => (text ? Date.parse(text) / 1000 : null);

/** A moment as local time, with its time zone. */
export const moment = (text) => new Date(text).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "long" });

export const button = (label, key, click, { kind = null, disabled = false, description = null } = {}) =>
  h("button", { type: "button", class: kind, "data-key": key, disabled, "aria-label": description, click }, label);
