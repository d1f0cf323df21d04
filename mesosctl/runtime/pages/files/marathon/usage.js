// What instances really use. Agents measure for a second, so the page is drawn first, and again with the figures.
// Earlier figures are kept only here, in the browser, and only for the app or pod that was opened last.

import { bytes, h, meter, number } from "../ui.js";
import { appPath, podPath, read } from "./api.js";

const FRESH_MS = 10_000;
export const KEPT_MS = 15 * 60_000;
const MEBIBYTE = 1048576;

let latest = { id: null };

/** The last figures of a subject: `instances` by their ids, or an `error`. Asks for new ones if they are old. */
export function currentUsage(app, subject) {
  const { id, diagnosis } = subject;
  if (latest.id !== id) latest = { id, askedAt: -Infinity, usage: { instances: {} }, history: new Map() };
  const own = latest;
  if (diagnosis.instances.running + diagnosis.instances.old && performance.now() - own.askedAt > FRESH_MS) {
    own.askedAt = performance.now();
    measure(subject, own).then(() => own === latest && app.again());
  }
  return own.usage;
}

/** Fetches new figures into `usage`, and appends them to `history`. */
async function measure(subject, own) {
  const usage = await read("v2/overview/usage", { id: subject.id }).catch((error) => ({ instances: {}, error: error.message }));
  const time = Date.now();
  const measured = listInstances(subject).filter(({ id }) => usage.instances[id]);
  const limits = await loadLimits(subject, measured.filter(({ id }) => !own.history.get(id)?.limits));

  for (const { id, host, version } of measured) {
    const earlier = own.history.get(id);
    const samples = [...(earlier?.samples ?? []), { time, ...usage.instances[id] }];
    own.history.set(id, { host, limits: earlier?.limits ?? limits.get(version), samples });
  }
  for (const [id, record] of own.history) {
    record.samples = record.samples.filter((sample) => time - sample.time <= KEPT_MS);
    if (!record.samples.length) own.history.delete(id);
  }
  // The time makes equal figures count as new data, for which the page is drawn again.
  own.usage = { ...usage, time };
}

/** Returns the `id`, `host` and `version` of each instance of an app or a pod. */
function listInstances({ kind, spec, instances }) {
  if (kind === "pod") return instances.map(({ id, agentHostname, specReference }) => ({ id, host: agentHostname, version: specReference.split("::versions/")[1] }));
  return spec.tasks.map(({ id, host, version }) => ({ id, host, version }));
}

/** Returns the limits of the instances' versions, by version. Those of a version that cannot be read are null. */
async function loadLimits({ id, kind, spec }, instances) {
  const path = kind === "pod" ? `${podPath(id)}::versions` : `${appPath(id)}/versions`;
  const unchangedSince = spec.versionInfo?.lastConfigChangeAt ?? spec.version;
  const load = (version) => (version >= unchangedSince ? computeLimits(spec) : read(`${path}/${version}`).then(computeLimits, () => null));
  const versions = [...new Set(instances.map(({ version }) => version))];
  return new Map(await Promise.all(versions.map(async (version) => [version, await load(version)])));
}

/** Returns the `amount` that an instance may use of `cpus` and `memBytes`. Unless `isLimit`, that is only what it has reserved. */
export function computeLimits(spec) {
  const tasks = spec.containers?.map(({ resources, resourceLimits }) => ({ ...resources, resourceLimits })) ?? [spec];
  const compute = (name, scale, isLimitedByDefault) => {
    const limits = tasks.map((task) => task.resourceLimits?.[name] ?? (isLimitedByDefault ? task[name] : "unlimited"));
    const isLimit = !limits.includes("unlimited");
    const amounts = isLimit ? limits : tasks.map((task) => task[name]);
    return { amount: scale * amounts.reduce((sum, amount) => sum + amount, spec.executorResources?.[name] ?? 0), isLimit };
  };
  return { cpus: compute("cpus", 1, false), memBytes: compute("mem", MEBIBYTE, true) };
}

/** Returns a record for each instance that was measured, by id: `host`, `samples`, `limits` and `hasEnded`. */
export function getUsageHistory(subject) {
  const present = new Set(listInstances(subject).map(({ id }) => id));
  const records = latest.id === subject.id ? [...latest.history] : [];
  return new Map(records.map(([id, record]) => [id, { ...record, hasEnded: !present.has(id) }]));
}

/** The columns "CPUs used" and "Memory used". `idOf` gives the instance of a row, or null to leave the cells empty. */
export function usageColumns(subject, idOf) {
  const { usage } = subject;
  const history = getUsageHistory(subject);
  const cell = (field, show) => (row) => {
    const value = usage.instances[idOf(row)]?.[field] ?? null;
    if (value !== null) return show(value, history.get(idOf(row))?.limits?.[field]);
    return idOf(row) ? h("span", { class: "quiet", title: usage.error ?? "Not measured yet" }, "–") : null;
  };
  return [
    ["CPUs used", cell("cpus", (cpus) => number(cpus)), "number"],
    ["Memory used", cell("memBytes", (used, limit) => h("span", {}, limit ? meter(used, limit.amount, "Share of its memory") : null, bytes(used)))],
  ];
}
