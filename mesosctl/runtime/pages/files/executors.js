// The tasks and facts of an agent, from its own `/state`.

import { facts, h, megabytes, number, state, table } from "./ui.js";

/** The executor of a pod has a folder for each task. With other executors, the tasks share its folder. */
const sandboxOf = (executor, task) => (executor.type === "DEFAULT" ? `${executor.directory}/tasks/${task.id}` : executor.directory);

/** Returns what a running executor has reserved beyond its tasks, in the form of a task, or null if that is nothing. */
function describeExecutor(executor, tasks) {
  // Mesos counts in thousandths.
  const rest = (name) => Math.round(1000 * tasks.reduce((left, task) => left - (task.resources[name] ?? 0), executor.resources[name] ?? 0)) / 1000;
  const resources = { cpus: rest("cpus"), mem: rest("mem") };
  // The agent makes the executor of a plain command itself, and the master allocates nothing for it.
  const isCommand = [...tasks, ...executor.completed_tasks].some((task) => !task.executor_id);
  if (isCommand || !(resources.cpus > 0 || resources.mem > 0)) return null;
  return { id: executor.id, name: "(executor)", state: "TASK_RUNNING", resources };
}

/** A row for each running and each ended task, and for each executor with resources of its own, from the `/state` of an agent. */
function tasksOf(agent) {
  const running = [];
  const ended = [];
  for (const framework of [...agent.frameworks, ...agent.completed_frameworks]) {
    for (const executor of [...framework.executors, ...framework.completed_executors]) {
      const row = (task) => ({ task, framework, directory: sandboxOf(executor, task) });
      const tasks = [...executor.tasks, ...executor.queued_tasks.map((task) => ({ ...task, state: "TASK_STAGING" }))];
      const own = framework.executors.includes(executor) && describeExecutor(executor, tasks);
      if (own) running.push({ task: own, framework, directory: executor.directory });
      running.push(...tasks.map(row));
      ended.push(...executor.completed_tasks.map(row));
    }
  }
  return { running, ended };
}

/** Tables of an agent's tasks. `sandbox` gives the address of a directory, `framework` that of a framework or null. */
export function agentTasks(app, agent, sandbox, framework) {
  const { running, ended } = tasksOf(agent);
  const columns = [
    ["Task", (row) => row.task.id, "wide"],
    ["Name", (row) => row.task.name, "wide"],
    ["Framework", (row) => (framework ? h("a", { href: framework(row.framework.id) }, row.framework.name) : row.framework.name), "wide"],
    ["State", (row) => state(row.task.state)],
    ["CPUs", (row) => number(row.task.resources.cpus), "number", (row) => row.task.resources.cpus],
    ["Memory", (row) => megabytes(row.task.resources.mem), "number", (row) => row.task.resources.mem],
    ["", (row) => h("a", { href: sandbox(row.directory), "aria-label": `Sandbox of ${row.task.id}` }, "Sandbox")],
  ];
  const text = (row) => `${row.task.id} ${row.task.name} ${row.framework.name} ${row.task.state}`;
  return [
    h("h3", {}, "Tasks"),
    table(app, "tasks", columns, running, { text, empty: "No tasks running." }),
    h("h3", {}, "Ended tasks"),
    table(app, "ended", columns, ended, { text }),
  ];
}

/** Attributes and resources of an agent, as `/state` and `/slaves` have them. */
export function agentFacts(agent, more = []) {
  const attributes = Object.entries(agent.attributes ?? {});
  return facts([
    ...more,
    ["Id", agent.id],
    ["Mesos version", agent.version],
    ["Attributes", attributes.length ? attributes.map(([name, value]) => `${name}: ${value}`).join(", ") : null],
    ["Ports", agent.resources?.ports],
    ["Domain", agent.domain?.fault_domain ? `${agent.domain.fault_domain.region.name} / ${agent.domain.fault_domain.zone.name}` : null],
  ]);
}
