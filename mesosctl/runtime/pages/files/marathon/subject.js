// Loads what the pages of an app or a pod are about.

import { appPath, podPath, read } from "./api.js";

/**
 * An app or a pod: `id`, `kind`, its definition `spec`, its `diagnosis`, and Marathon's `info`. An app's `spec` has its
 * tasks; a pod has `instances`.
 */
export async function loadSubject(kind, id) {
  const [own, { frameworkId, marathon_config }] = await Promise.all([kind === "pod" ? loadPod(id) : loadApp(id), read("v2/info")]);
  return { id, kind, ...own, info: { frameworkId, marathon_config } };
}

/** Marathon has only the last known state of tasks whose agent has not come back after a failover. */
const isAbsent = (diagnosis, host) => diagnosis.absentHosts?.includes(host);

async function loadApp(id) {
  const { app: { diagnosis, ...spec } } = await read(appPath(id), [["embed", "app.tasks"], ["embed", "app.diagnosis"]]);
  for (const task of spec.tasks.filter((each) => isAbsent(diagnosis, each.host))) Object.assign(task, { state: "TASK_UNREACHABLE", healthCheckResults: [] });
  return { spec, diagnosis };
}

async function loadPod(id) {
  const { spec, diagnosis, instances } = await read(`${podPath(id)}::status`);
  // This time changes with every answer, and would cause a redraw.
  for (const each of [...instances, ...instances.flatMap((instance) => instance.containers)]) delete each.lastUpdated;
  for (const instance of instances.filter((each) => isAbsent(diagnosis, each.agentHostname))) {
    instance.status = "DEGRADED";
    for (const container of instance.containers) container.status = "TASK_UNREACHABLE";
  }
  return { spec, diagnosis, instances };
}

/** The CPUs and the memory of one instance, and the images that it runs. */
export function needs(spec) {
  const parts = spec.containers ? [spec.executorResources ?? {}, ...spec.containers.map((each) => each.resources)] : [spec];
  const sum = (name) => parts.reduce((total, each) => total + (each[name] ?? 0), 0);
  const images = spec.containers?.map((each) => each.image?.id) ?? [spec.container?.docker?.image];
  return { cpus: sum("cpus"), mem: sum("mem"), images: images.filter(Boolean) };
}
