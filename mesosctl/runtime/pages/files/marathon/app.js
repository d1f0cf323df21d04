// The instances of an app.

import { ago, facts, h, number, selected, state, table } from "../ui.js";
import { kill } from "./actions.js";
import { to } from "./api.js";
import { mayChange } from "./login.js";
import { isAgentDisconnected } from "./outages.js";
import { button, crumbs, isHttpName, masterLink, moment, portLink, seconds, shortId, status, taskLinks } from "./parts.js";
import { drawUsagePlots } from "./plots.js";
import { loadSubject } from "./subject.js";
import { usageColumns } from "./usage.js";

/** Ids of the selected tasks, by app. */
const marked = new Map();

/** Whether a version has the current configuration. Scaling makes a new version, too. */
const isCurrent = (app, version) => version >= (app.versionInfo?.lastConfigChangeAt ?? app.version);

/** The table of an app's instances, and the plots of those that match its filter. */
export function appInstances(app, subject) {
  const shown = subject.spec;
  const chosen = marked.get(shown.id) ?? new Set();
  for (const id of chosen) if (!shown.tasks.some((task) => task.id === id)) chosen.delete(id);
  const mark = (those, on) => {
    for (const id of those) on ? chosen.add(id) : chosen.delete(id);
    marked.set(shown.id, chosen);
    app.draw();
  };
  const box = (task) => h("input", { type: "checkbox", "aria-label": `Select ${task.id}`, "data-key": `mark-${task.id}`, checked: chosen.has(task.id), change: (event) => mark([task.id], event.target.checked) });
  const columns = [
    ["Instance", (task) => h("a", { href: to("apps", shown.id, "instances", task.id), class: "id", title: task.id }, shortId(task.id))],
    ["Host", (task) => task.host, null, (task) => task.host],
    ["Ports", (task) => ports(shown, task)],
    ["State", (task) => state(stateOfTask(shown, task)), null, (task) => stateOfTask(shown, task)],
    ["Health", (task) => status(healthOfTask(shown, task)), null, (task) => healthOfTask(shown, task)],
    ...usageColumns(subject, (task) => task.id),
    ["Version", (task) => h("span", { class: isCurrent(shown, task.version) ? "quiet" : null, title: moment(task.version) }, isCurrent(shown, task.version) ? "current" : "old"), null, (task) => task.version],
    ["Started", (task) => ago(seconds(task.startedAt ?? task.stagedAt)), null, (task) => task.startedAt ?? task.stagedAt],
    ["", (task) => files(subject, task)],
  ];
  const text = (task) => `${task.id} ${task.host} ${task.state} ${healthOfTask(shown, task)}`;
  const tasks = [...shown.tasks].sort((one, other) => (other.startedAt ?? "~").localeCompare(one.startedAt ?? "~"));
  const visible = selected(app, "instances", columns, tasks, text);
  const ids = visible.shown.map((task) => task.id);
  const all = h("input", { type: "checkbox", "aria-label": "Select all", title: "Select all instances shown", "data-key": "mark-all", checked: ids.every((id) => chosen.has(id)), change: (event) => mark(ids, event.target.checked) });
  if (mayChange(shown.id)) columns.unshift([ids.length ? all : "", box]);
  // Instances that the filter hides stay selected, but only visible ones are killed.
  const killed = visible.found.map((task) => task.id).filter((id) => chosen.has(id));
  return [
    table(app, "instances", columns, tasks, { text, empty: shown.instances ? "No instances running." : "Suspended (scaled to 0)." }),
    killed.length ? h("div", { class: "tools selection" }, button(`Kill ${killed.length} selected`, "kill", () => kill(app, shown.id, killed, () => killed.forEach((id) => chosen.delete(id))), { kind: "danger" })) : null,
    drawUsagePlots(subject, visible.filter ? visible.found.map((task) => task.id) : null),
  ];
}

function healthOfTask(app, task) {
  const results = task.healthCheckResults ?? [];
  if (!app.healthChecks?.length) return "no checks";
  if (isAgentDisconnected(task.slaveId)) return "unknown";
  if (results.some((result) => !result.alive)) return "unhealthy";
  return results.length ? "healthy" : "unknown";
}

/** Whether anything in the definition says that a port speaks HTTP. */
const speaksHttp = (app, index, name) => isHttpName(name)
  || `HAPROXY_${index}_VHOST` in (app.labels ?? {})
  || (app.healthChecks ?? []).some((check) => /HTTP$/.test(check.protocol) && !check.port && (check.portIndex ?? 0) === index);

/** Where an instance listens, named as in the definition. */
function ports(app, task) {
  const defined = app.container?.portMappings?.length ? app.container.portMappings : (app.portDefinitions ?? []);
  const shown = (task.ports ?? []).map((port, index) => (port ? portLink(task.host, port, defined[index]?.name, speaksHttp(app, index, defined[index]?.name)) : null)).filter(Boolean);
  return shown.length ? shown : h("span", { class: "quiet" }, "–");
}

/** A task is not shown as running if its agent is disconnected, or if it fails its health check. */
function stateOfTask(app, task) {
  if (isAgentDisconnected(task.slaveId)) return "disconnected";
  return task.state === "TASK_RUNNING" && healthOfTask(app, task) === "unhealthy" ? "unhealthy" : task.state;
}

function files(subject, task) {
  const executor = ["", "//cmd"].includes(subject.spec.executor ?? "") ? task.id : `marathon-${task.id}`;
  return taskLinks(subject, task.slaveId, executor, task.id);
}

export const instance = {
  load: (_, id) => loadSubject("app", id),
  draw(app, subject, id, taskId) {
    const shown = subject.spec;
    const task = shown.tasks.find((each) => each.id === taskId);
    const way = crumbs(id, [h("a", { href: to("apps", id) }, id.split("/").pop()), h("span", { "aria-current": "page" }, taskId)]);
    if (!task) return [way, h("h2", {}, taskId), h("p", {}, "This instance is no longer running. ", h("a", { href: to("apps", id) }, `To ${id}`))];
    const results = task.healthCheckResults ?? [];
    return [
      way,
      h("div", { class: "head" }, h("h2", {}, taskId), mayChange(id) ? button("Kill", "kill", () => kill(app, id, [taskId], () => { location.hash = to("apps", id); }), { kind: "danger" }) : null),
      facts([
        ["State", state(stateOfTask(shown, task))],
        ["Health", status(healthOfTask(shown, task))],
        ["Host", task.host],
        ["Ports", ports(shown, task)],
        ["Addresses", (task.ipAddresses ?? []).map((each) => each.ipAddress).join(", ") || null],
        task.region || task.zone ? ["Region and zone", [task.region, task.zone].filter(Boolean).join(" / ")] : null,
        ["Staged", ago(seconds(task.stagedAt))],
        ["Started", ago(seconds(task.startedAt))],
        ["Version", [moment(task.version), isCurrent(shown, task.version) ? " (current)" : " (not current)"]],
        ["Agent", masterLink(subject.info, ["agents", task.slaveId], task.slaveId) ?? task.slaveId],
        ["Files", files(subject, task)],
      ]),
      results.length ? [h("h3", {}, "Health checks"), table(app, "checks", [
        ["Check", (result) => describe((shown.healthChecks ?? [])[results.indexOf(result)]), "wide"],
        ["Result", (result) => status(result.alive ? "healthy" : "unhealthy")],
        ["Failures in a row", (result) => number(result.consecutiveFailures), "number"],
        ["Last success", (result) => ago(seconds(result.lastSuccess))],
        ["Last failure", (result) => ago(seconds(result.lastFailure))],
        ["Cause", (result) => result.lastFailureCause ?? "", "wide"],
      ], results)] : null,
    ];
  },
};

function describe(check) {
  if (!check) return "";
  const port = check.port ? `port ${check.port}` : check.portIndex === undefined ? "" : `port index ${check.portIndex}`;
  return [check.protocol, check.path ?? check.command?.value, port].filter(Boolean).join(" ");
}
