// What instances really use. Agents measure for a second, so the page is drawn first, and again with the figures.

import { bytes, h, meter, number } from "../ui.js";
import { read } from "./api.js";
import { needs } from "./subject.js";

const FRESH_MS = 10_000;
const MEBIBYTE = 1048576;

let latest = { id: null };

/** The last figures of a subject: `instances` by their ids, or an `error`. Asks for new ones if they are old. */
export function currentUsage(app, { id, diagnosis }) {
  if (latest.id !== id) latest = { id, askedAt: -Infinity, usage: { instances: {} } };
  const own = latest;
  if (diagnosis.instances.running + diagnosis.instances.old && performance.now() - own.askedAt > FRESH_MS) {
    own.askedAt = performance.now();
    read("v2/overview/usage", { id }).catch((error) => ({ instances: {}, error: error.message })).then((usage) => {
      own.usage = usage;
      if (own === latest) app.again();
    });
  }
  return own.usage;
}

/** The columns "CPUs used" and "Memory used". `idOf` gives the instance of a row, or null to leave the cells empty. */
export function usageColumns({ spec, usage }, idOf) {
  const { mem } = needs(spec);
  const figure = (field) => (row) => usage.instances[idOf(row)]?.[field] ?? null;
  const cell = (field, show) => (row) => {
    const value = figure(field)(row);
    if (value !== null) return show(value);
    return idOf(row) ? h("span", { class: "quiet", title: usage.error ?? "Not measured yet" }, "–") : null;
  };
  return [
    ["CPUs used", cell("cpus", (cpus) => number(cpus)), "number"],
    ["Memory used", cell("memBytes", (used) => h("span", {}, meter(used, mem * MEBIBYTE, "Share of its memory"), bytes(used)))],
  ];
}
