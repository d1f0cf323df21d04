// Plots the CPUs and the memory that each instance has used since the page was opened, against its limits.

import { bytes, h, number, span } from "../ui.js";
import { shortId } from "./parts.js";
import { computeLimits, getUsageHistory, KEPT_MS } from "./usage.js";

/** The number of `.series-N` classes in the style sheet. */
const COLOURS = 8;
const MINUTE_MS = 60_000;
/** A line is interrupted where samples are further apart than this, such as while the browser's tab was hidden. */
const GAP_MS = 35_000;
/** The height of a plot as a multiple of its highest value, which leaves room for that value's label. */
const HEADROOM = 1.25;

const RESOURCES = [
  { title: "CPUs", field: "cpus", format: (cpus) => number(cpus) },
  { title: "Memory", field: "memBytes", format: bytes },
];

function createShape(tag, attributes, ...children) {
  const shape = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) shape.setAttribute(name, value);
  shape.append(...children);
  return shape;
}

/** Returns the SVG path through the samples' values. Each stretch begins with a dot, so that a lone sample is visible. */
function tracePath(samples, field, x, y) {
  let path = "";
  let previous = -Infinity;
  for (const { time, [field]: value } of samples) {
    const point = `${x(time).toFixed(2)} ${y(value).toFixed(2)}`;
    path += time - previous > GAP_MS ? `M${point}h0` : `L${point}`;
    previous = time;
  }
  return path;
}

/** Returns the distinct limits of the instances, the highest first. They differ while a release changes them. */
function listLimits(series, current, { field, format }) {
  const byAmount = new Map(series.map(({ limits }) => limits?.[field]).filter((limit) => limit?.amount).map((limit) => [limit.amount, limit]));
  return [...byAmount.values()].sort((one, other) => other.amount - one.amount).map(({ amount, isLimit }) => {
    const words = `${isLimit ? "limit" : "reserved"} ${format(amount)}`;
    return { amount, label: amount === current[field].amount ? words : `old version: ${words}` };
  });
}

function drawPlot(series, resource, { currentLimits, end, duration }) {
  const { title, field, format } = resource;
  const lines = series.map((each) => ({ ...each, samples: each.samples.filter((sample) => typeof sample[field] === "number") })).filter((each) => each.samples.length);
  const limits = listLimits(series, currentLimits, resource);
  const peak = lines.reduce((highest, line) => Math.max(highest, ...line.samples.map((sample) => sample[field])), 0);
  const top = HEADROOM * Math.max(peak, limits[0]?.amount ?? 0) || 1;

  // Both coordinates are percentages, so the plot stretches to any width while its labels keep their size.
  const x = (time) => 100 - (100 * (end - time)) / duration;
  const y = (value) => 100 - (100 * value) / top;
  const paths = lines.map((line) => createShape("path", { class: line.colour, d: tracePath(line.samples, field, x, y) }, createShape("title", {}, line.name)));
  const marks = limits.map(({ amount, label }) => {
    const mark = h("div", { class: "limit" }, h("span", {}, label));
    mark.style.top = `${y(amount)}%`;
    return mark;
  });

  const summary = lines.length ? `peak ${format(peak)}` : "not measured";
  const description = `${title} of each instance: ${[summary, ...limits.map((limit) => limit.label)].join(", ")}`;
  return h("figure", { class: "plot" },
    h("figcaption", {}, h("strong", {}, title), h("span", { class: "quiet" }, summary)),
    h("div", { class: "area", role: "img", "aria-label": description }, marks, createShape("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" }, ...paths)),
    h("div", { class: "axis quiet" }, h("span", {}, `${span(duration / 1000)} earlier`), h("span", {}, new Date(end).toLocaleTimeString())));
}

function drawLegend(series) {
  if (series.length > COLOURS) return h("p", { class: "quiet" }, `${number(series.length)} instances. Point at a line to see which one it is.`);
  return h("ul", { class: "legend" }, series.map(({ name, colour }) => h("li", { class: colour }, name)));
}

/** Returns the plots of an app or a pod. With `ids`, they show only these instances. */
export function drawUsagePlots(subject, ids = null) {
  const { spec, usage } = subject;
  const shown = [...getUsageHistory(subject)].filter(([id]) => !ids || ids.includes(id));
  if (!shown.length) return usage.error ? h("p", { class: "quiet" }, `CPUs and memory cannot be measured. ${usage.error}`) : null;

  const series = shown.map(([id, record], index) => ({
    ...record,
    name: `${shortId(id)} on ${record.host}${record.hasEnded ? " (ended)" : ""}`,
    colour: `series-${index % COLOURS}`,
  }));
  const end = Math.max(...series.map(({ samples }) => samples.at(-1).time));
  const start = Math.min(...series.map(({ samples }) => samples[0].time));
  const duration = Math.min(Math.max(Math.ceil((end - start) / MINUTE_MS), 1) * MINUTE_MS, KEPT_MS);
  const currentLimits = computeLimits(spec);
  return [
    h("h3", {}, "Usage while this page is open"),
    h("section", { class: "card usage", "aria-label": "Usage" },
      h("div", { class: "plots" }, RESOURCES.map((resource) => drawPlot(series, resource, { currentLimits, end, duration }))),
      drawLegend(series),
      usage.error ? h("p", { class: "quiet" }, `The last measurement failed. ${usage.error}`) : null),
  ];
}
