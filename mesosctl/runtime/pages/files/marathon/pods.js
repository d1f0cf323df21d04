// The instances of a pod, with their containers.

import { ago, h, state, table } from "../ui.js";
import { killPod } from "./actions.js";
import { mayChange } from "./login.js";
import { isAgentDisconnected } from "./outages.js";
import { button, portLink, seconds, shortId, status, taskLinks } from "./parts.js";
import { drawUsagePlots } from "./plots.js";
import { usageColumns } from "./usage.js";

const endpoints = (instance, container) => container.endpoints.filter((each) => each.allocatedHostPort).map((each) => portLink(instance.agentHostname, each.allocatedHostPort, each.name));

/** A row for each container of an instance; what the instance has in common is in the first. */
const rows = (instances) => instances.flatMap((instance) => instance.containers.map((container, index) => ({ instance, container, first: index === 0 })));

function stateOf({ instance, container: { status: name, conditions } }) {
  if (isAgentDisconnected(instance.agentId)) return "disconnected";
  return name === "TASK_RUNNING" && conditions.some((each) => each.name === "healthy" && each.value === "false") ? "unhealthy" : name;
}

/** A container is a task of its instance's executor, which has a folder for each in its sandbox. */
const files = (subject, { instance, container }) => taskLinks(subject, instance.agentId, `${instance.id}.${container.containerId.split(".").pop()}`, container.containerId);

export function podInstances(app, subject) {
  const { id, spec, instances } = subject;
  const of = (cell) => (row) => (row.first ? cell(row.instance) : null);
  const list = table(app, "instances", [
    ["Instance", of((each) => h("span", { class: "id", title: each.id }, shortId(each.id)))],
    ["Status", of((each) => status(isAgentDisconnected(each.agentId) ? "unconfirmed" : each.status.toLowerCase()))],
    ["Host", of((each) => each.agentHostname ?? "–")],
    ["Container", (row) => row.container.name],
    ["State", (row) => [state(stateOf(row)), row.container.message ? h("small", { class: "quiet" }, ` ${row.container.message}`) : null], "wide"],
    ["Ports", (row) => endpoints(row.instance, row.container)],
    ...usageColumns(subject, of((instance) => instance.id)),
    ["Since", (row) => ago(seconds(row.container.statusSince))],
    ["", (row) => files(subject, row)],
    ["", of((each) => (mayChange(id) ? button("Kill", `kill-${each.id}`, () => killPod(app, id, each.id), { kind: "danger", description: `Kill ${each.id}` }) : null))],
  ], rows(instances), { empty: spec.scaling.instances ? "No instances running." : "Suspended (scaled to 0)." });
  return [list, drawUsagePlots(subject)];
}
