// How to reach an app or a pod, what it keeps, and its warnings: Marathon's overview.

import { counted, facts, h, megabytes, withCode } from "../ui.js";
import { outward, sentence, status } from "./parts.js";

const SHOWN_VOLUMES = 10;
const STATES = { served: "served", pending: "pending", "not-served": "not served", unknown: "unknown" };

/** A link if a browser can open the URL and will get an answer. */
const urlLink = ({ url, state }, text = url) => (/^https?:/.test(url) && state !== "not-served" ? outward(url, text) : h("span", {}, text));

/** The URL by which the list shows an app, or null. */
export function mainUrl({ urls = [] }) {
  const url = urls.find(({ url: text, hostName, required }) => text && (hostName || required));
  return url ? { url: url.url, state: url.state } : null;
}

export const shortUrl = (url) => h("small", { class: "url quiet" }, urlLink(url, url.url.replace(/^https?:\/\/|\/$/g, "")));

function urlLine(url) {
  const isMinor = !url.required && !url.hostName && url.reason !== "port-in-use";
  const pill = url.state === "not-served" && (isMinor || url.reason === "no-tasks") ? h("span", { class: "state off" }, STATES[url.state]) : status(STATES[url.state] ?? url.state);
  const remarks = [url.message, url.public || url.state === "not-served" ? null : "internal networks only"].filter(Boolean).join("; ");
  return h("div", {}, url.url ? urlLink(url) : `Port with the index ${url.portIndex}`, " ", pill, remarks ? h("small", { class: "quiet" }, " ", withCode(remarks)) : null);
}

const lines = (texts) => texts.map((text) => h("div", {}, h("code", {}, text)));

function volumeLines(volumes) {
  const line = ({ path, size, host, inUse }) => h("div", {}, h("code", {}, path), ` ${megabytes(size)} on ${host}`, inUse ? null : h("small", { class: "quiet" }, " kept, not in use"));
  const hidden = volumes.length - SHOWN_VOLUMES;
  return [volumes.slice(0, SHOWN_VOLUMES).map(line), hidden > 0 ? h("div", { class: "quiet" }, `and ${hidden} more`) : null];
}

export function access({ diagnosis: { urls = [] }, overview: { names, vips, volumes } }) {
  const byName = urls.filter((url) => url.hostName);
  const byPort = urls.filter((url) => !url.hostName);
  const rows = [
    byName.length && ["URLs", byName.map(urlLine)],
    byPort.length && ["Service ports", byPort.map(urlLine)],
    names.length && ["Names", lines(names)],
    vips.length && ["VIPs", lines(vips)],
    volumes.length && ["Volumes", volumeLines(volumes)],
  ].filter(Boolean);
  return rows.length ? h("section", { class: "card access", "aria-label": "Addresses and volumes" }, facts(rows)) : null;
}

export function warnings({ overview: { warnings: all } }) {
  if (!all.length) return null;
  return h("section", { class: "card wait", "aria-label": "Warnings" },
    h("h3", {}, counted(all.length, "warning")),
    h("ul", { class: "findings" }, all.map(({ message, fix }) => h("li", {}, withCode(sentence(message)), fix ? h("span", { class: "quiet" }, "; ", withCode(fix)) : null))));
}
