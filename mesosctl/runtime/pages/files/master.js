// The page of the leading master: agents, frameworks, tasks, offers, roles, maintenance, sandboxes and logs.

import { agentFacts, agentTasks } from "./executors.js";
import { checkLogin } from "./login.js";
import { filesView } from "./sandbox.js";
import { address, ago, App, call, cards, facts, get, h, megabytes, meter, number, span, state, table } from "./ui.js";
import { MESOSCTL_VERSION } from "./version.js";

const to = (path, ...parts) => `#${path}${parts.map((part) => `/${encodeURIComponent(part)}`).join("")}`;
const agentFiles = (id) => `page/agents/${encodeURIComponent(id)}/files`;
const sandbox = (agent, path, task) => `${to("/sandbox", agent)}?${new URLSearchParams({ path, ...(task && { task }) })}`;
const latest = (framework, executor) => `/frameworks/${framework}/executors/${executor}/runs/latest`;

const agentLink = (names, id) => h("a", { href: to("/agents", id) }, names.get(id) ?? id);
const frameworkLink = (id, name) => h("a", { href: to("/frameworks", id) }, name || id);

function agentState(agent) {
  if (agent.disconnected || (!agent.active && !agent.deactivated)) return state("disconnected");
  if (agent.drain_info) return state(agent.drain_info.state ?? "draining");
  return state(agent.deactivated ? "deactivated" : "active");
}

/** The cluster's name, or "". Asked for once; who may not see flags does not get it. */
let known = null;
const cluster = () => (known ??= get("flags").then(({ flags }) => flags.cluster ?? "", () => { known = null; return ""; }));

/** Returns the summary of the cluster's state, and updates the menu's links to Marathon, whose leader can change. */
async function loadSummary() {
  const summary = await get("state-summary");
  const marathons = summary.frameworks.filter((each) => each.active && /^marathon/i.test(each.name) && isWebUrl(each.webui_url));
  const links = marathons.map((each) => h("a", { href: each.webui_url, class: "marathon", rel: "noopener noreferrer", title: "Apps, jobs and their logs" }, each.name.replace(/^m/, "M")));

  // A link that is replaced loses the keyboard's focus.
  const menu = document.querySelector("header nav");
  const shown = [...menu.querySelectorAll(".marathon")];
  if (String(shown) !== String(links)) {
    for (const link of shown) link.remove();
    menu.append(...links);
  }
  return summary;
}

const isWebUrl = (url) => /^https?:\/\//.test(url ?? "");

const ACTIVE = ["TASK_STAGING", "TASK_STARTING", "TASK_RUNNING", "TASK_KILLING"];
const active = (row) => ACTIVE.reduce((sum, name) => sum + (row[name] ?? 0), 0);

const ENDED = ["finished", "failed", "killed", "lost", "error", "dropped", "gone"];

/** A line of its own below a card's number, so that two numbers never stand side by side. */
const remark = (...content) => h("small", { class: "remark" }, ...content);

/** The content of a card for a resource. Mesos calls an amount "used" once a task has it, whether or not the task uses it. */
const allocation = (name, allocated, total, show) => [`${show(allocated)} `, h("small", {}, `of ${show(total)}`), meter(allocated, total, `${name} allocated`)];

const NEWEST_TASKS = 30;

const overview = {
  parameters: ["tasks"],
  async load(app) {
    const search = app.parameters.get("tasks") ?? "";
    const [metrics, summary, title, version, tasks] = await Promise.all([
      get("metrics/snapshot"), loadSummary(), cluster(), get("version"), get("tasks", { limit: NEWEST_TASKS + 1, search }),
    ]);
    delete metrics["master/uptime_secs"];
    const shown = Object.fromEntries(Object.entries(metrics).filter(([name]) => name.startsWith("master/")));
    return { metrics: shown, summary, title, version: version.version, search, tasks: tasks.tasks, names: names(summary) };
  },
  draw(app, data) {
    const metric = (name) => data.metrics[`master/${name}`] ?? 0;
    const allocated = (name, show) => allocation(name, metric(`${name}_used`), metric(`${name}_total`), show);
    return [
      h("h2", {}, data.title || "Overview"),
      h("p", { class: "quiet" }, `Master ${data.summary.hostname}, mesosctl ${MESOSCTL_VERSION} (compatible with Mesos ${data.version})`),
      cards([
        ["Active agents", number(metric("slaves_active")), remark(`Disconnected: ${number(metric("slaves_disconnected"))}`), remark(metric("slaves_unreachable") ? h("a", { href: "#/agents" }, `Unreachable: ${number(metric("slaves_unreachable"))}`) : "Unreachable: 0")],
        ["Active frameworks", number(metric("frameworks_active")), remark(`Inactive: ${number(metric("frameworks_inactive"))}`)],
        ["Running tasks", number(metric("tasks_running")), remark(`Starting: ${number(metric("tasks_staging") + metric("tasks_starting"))}`)],
        ["Outstanding offers", number(metric("outstanding_offers"))],
        ["CPUs allocated", ...allocated("cpus", number)],
        ["Memory allocated", ...allocated("mem", megabytes)],
        ["Disk allocated", ...allocated("disk", megabytes)],
        metric("gpus_total") ? ["GPUs allocated", ...allocated("gpus", number)] : null,
        ["Tasks ended under this leader", number(ENDED.reduce((sum, each) => sum + metric(`tasks_${each}`), 0)), remark(ENDED.filter((each) => metric(`tasks_${each}`)).map((each) => `${number(metric(`tasks_${each}`))} ${each}`).join(", "))],
      ]),
      h("h3", {}, "Newest tasks"),
      taskTable(app, data.tasks.slice(0, NEWEST_TASKS), data.names, "No tasks yet."),
      data.tasks.length > NEWEST_TASKS ? h("p", { class: "quiet" }, `Only the ${NEWEST_TASKS} newest are shown. `, h("a", { href: address("#/tasks", data.search ? { tasks: data.search } : {}) }, "Show all")) : null,
    ];
  },
};

/** The names of agents and frameworks, by their ids. */
const names = (summary) => ({
  agents: Object.fromEntries(summary.slaves.map((agent) => [agent.id, agent.hostname])),
  frameworks: Object.fromEntries(summary.frameworks.map((each) => [each.id, each.name])),
});

function taskTable(app, tasks, { agents, frameworks }, empty) {
  const hosts = new Map(Object.entries(agents));
  const owners = new Map(Object.entries(frameworks));
  const last = (task) => task.statuses.at(-1) ?? {};
  return table(app, "tasks", [
    ["Task", (task) => task.id, "wide"],
    ["Name", (task) => task.name, "wide"],
    ["State", (task) => state(task.state === "TASK_RUNNING" && last(task).healthy === false ? "unhealthy" : task.state)],
    ["Framework", (task) => frameworkLink(task.framework_id, owners.get(task.framework_id)), "wide"],
    ["Agent", (task) => agentLink(hosts, task.slave_id)],
    ["CPUs", (task) => number(task.resources.cpus), "number", (task) => task.resources.cpus],
    ["Memory", (task) => megabytes(task.resources.mem), "number", (task) => task.resources.mem],
    ["Since", (task) => ago(last(task).timestamp)],
    ["", (task) => h("a", { href: sandbox(task.slave_id, latest(task.framework_id, task.executor_id || task.id), task.executor_id && task.id), "aria-label": `Sandbox of ${task.id}` }, "Sandbox")],
  ], tasks, { text: (task) => `${task.id} ${task.name} ${task.state} ${hosts.get(task.slave_id)} ${owners.get(task.framework_id)}`, empty });
}

const USES = [["CPUs", "cpus", number], ["Memory", "mem", megabytes], ["Disk", "disk", megabytes]];
const share = (agent, name) => (agent.resources[name] ? agent.used_resources[name] / agent.resources[name] : 0);
const percent = (fraction) => `${Math.round(100 * fraction)} %`;

/** An agent is as full as its scarcest resource. */
const fullness = (agent) => Math.max(...USES.map(([, name]) => share(agent, name)));

const useColumn = ([title, name, show]) => [title, (agent) => [
  meter(agent.used_resources[name], agent.resources[name], `${title} allocated`),
  h("span", { class: "percent" }, percent(share(agent, name))),
  h("small", { class: "quiet" }, ` ${show(agent.used_resources[name])} / ${show(agent.resources[name])}`),
], null, (agent) => share(agent, name)];

const agents = {
  async load() {
    const [{ slaves }, unreachable] = await Promise.all([loadSummary(), get("page/agents/unreachable")]);
    return { slaves, unreachable };
  },
  draw: (app, data) => [
    h("h2", {}, "Agents"),
    data.unreachable.length ? [
      h("h3", {}, "Unreachable"),
      table(app, "unreachable", [["Host", (agent) => agent.hostname], ["Unreachable", (agent) => ago(agent.since)], ["Id", (agent) => agent.id]], data.unreachable, { text: (agent) => `${agent.hostname} ${agent.id}` }),
      h("h3", {}, "Registered"),
    ] : null,
    table(app, "agents", [
      ["Host", (agent) => h("a", { href: to("/agents", agent.id), title: agent.id }, agent.hostname), null, (agent) => agent.hostname],
      ["State", agentState, null, (agent) => agentState(agent).textContent],
      ["Tasks", (agent) => number(active(agent)), "number", active],
      ["Allocated", (agent) => h("strong", {}, percent(fullness(agent))), "number", fullness],
      ...USES.map(useColumn),
      ["Registered", (agent) => ago(agent.reregistered_time ?? agent.registered_time)],
    ], data.slaves, { text: (agent) => `${agent.hostname} ${agent.id} ${Object.entries(agent.attributes).flat().join(" ")}`, empty: "No agents registered.", firstOrder: "-Allocated" }),
  ],
};

const agent = {
  async load(app, id) {
    const [{ slaves }, own] = await Promise.all([
      get("slaves", { slave_id: id }),
      get(`page/agents/${encodeURIComponent(id)}/state`).catch((error) => ({ error: error.message })),
    ]);
    if (!slaves.length) throw new Error(`No agent ${id} is registered.`);
    return { agent: slaves[0], own: own.error ? own : { frameworks: own.frameworks, completed_frameworks: own.completed_frameworks } };
  },
  draw(app, { agent, own }, id) {
    const allocated = (name, show) => [...allocation(name, agent.used_resources[name], agent.resources[name], show), remark(`Offered to frameworks: ${show(agent.offered_resources[name])}`)];
    const reserved = Object.entries(agent.reserved_resources ?? {});
    return [
      h("h2", {}, agent.hostname, " ", agentState(agent)),
      cards([["CPUs allocated", ...allocated("cpus", number)], ["Memory allocated", ...allocated("mem", megabytes)], ["Disk allocated", ...allocated("disk", megabytes)]]),
      h("h3", {}, "Agent"),
      agentFacts(agent, [
        ["Registered", ago(agent.registered_time)],
        agent.reregistered_time ? ["Re-registered", ago(agent.reregistered_time)] : null,
        ["Files", h("a", { href: `${to("/agents", id)}/log?path=/slave/log&file=1` }, "Agent log")],
      ]),
      reserved.length ? [h("h3", {}, "Reserved"), table(app, "reservations", [
        ["Role", ([role]) => role], ["CPUs", ([, held]) => number(held.cpus), "number"],
        ["Memory", ([, held]) => megabytes(held.mem), "number"], ["Disk", ([, held]) => megabytes(held.disk), "number"], ["Ports", ([, held]) => held.ports ?? "", "wide"],
      ], reserved)] : null,
      own.error ? h("p", { class: "error" }, `Cannot read this agent's tasks: ${own.error}`)
        : agentTasks(app, own, (directory) => sandbox(id, directory), (framework) => to("/frameworks", framework)),
    ];
  },
};

const frameworks = {
  async load() {
    const [summary, all] = await Promise.all([loadSummary(), call("GET_FRAMEWORKS")]);
    return { active: summary.frameworks, completed: (all.completed_frameworks ?? []).map((each) => ({ ...each.framework_info, ended: each.unregistered_time, began: each.registered_time })) };
  },
  draw: (app, data) => [
    h("h2", {}, "Frameworks"),
    table(app, "frameworks", [
      ["Name", (each) => frameworkLink(each.id, each.name), "wide"],
      ["State", (each) => state(each.active ? "active" : "disconnected")],
      ["Host", (each) => each.hostname],
      ["Tasks", (each) => number(active(each)), "number"],
      ["CPUs", (each) => number(each.used_resources.cpus), "number"],
      ["Memory", (each) => megabytes(each.used_resources.mem), "number"],
      ["Page", (each) => page(each.webui_url)],
      ["Id", (each) => each.id],
    ], data.active, { text: (each) => `${each.name} ${each.id} ${each.hostname}`, empty: "No frameworks subscribed." }),
    h("h3", {}, "Completed"),
    table(app, "completed", [
      ["Name", (each) => frameworkLink(each.id.value, each.name), "wide"],
      ["Ended", (each) => ago((each.ended?.nanoseconds ?? 0) / 1e9)],
      ["Id", (each) => each.id.value],
    ], data.completed, { text: (each) => `${each.name} ${each.id.value}` }),
  ],
};

/** A link to a framework's own page, if its address is one for browsers. */
const page = (url) => (isWebUrl(url) ? h("a", { href: url, rel: "noopener noreferrer" }, "Open") : "");

const framework = {
  async load(app, id) {
    const [found, summary] = await Promise.all([get("frameworks", { framework_id: id }), loadSummary()]);
    const one = found.frameworks[0] ?? found.completed_frameworks[0];
    if (!one) throw new Error(`There is no framework ${id}.`);
    return { one, completed: !found.frameworks.length, names: names(summary) };
  },
  draw: (app, { one, completed, names }) => [
    h("h2", {}, one.name, " ", state(completed ? "completed" : one.active ? "active" : "disconnected")),
    facts([
      ["Id", one.id], ["User", one.user], ["Host", one.hostname], one.principal ? ["Principal", one.principal] : null,
      ["Roles", (one.roles ?? [one.role]).join(", ")], ["Capabilities", one.capabilities.join(", ") || "none"],
      ["Failover timeout", span(one.failover_timeout)], ["Checkpoint", one.checkpoint ? "yes" : "no"], ["Subscribed", ago(one.registered_time)],
      completed ? ["Ended", ago(one.unregistered_time)] : null,
      ["Allocated", `${number(one.used_resources.cpus)} CPUs, ${megabytes(one.used_resources.mem)} memory, ${megabytes(one.used_resources.disk)} disk`],
      one.webui_url ? ["Page", page(one.webui_url)] : null,
    ]),
    h("h3", {}, "Tasks"),
    taskTable(app, [...one.tasks, ...one.unreachable_tasks, ...one.completed_tasks], names, "No tasks yet."),
  ],
};

const TASKS = 100;

const tasks = {
  parameters: ["tasks"],
  async load(app) {
    const first = Number(app.parameters.get("from") ?? 0);
    const search = app.parameters.get("tasks") ?? "";
    const [found, summary] = await Promise.all([get("tasks", { limit: TASKS + 1, offset: first, search }), loadSummary()]);
    return { first, search, tasks: found.tasks.slice(0, TASKS), more: found.tasks.length > TASKS, names: names(summary) };
  },
  draw(app, data) {
    const turn = (from, label) => h("a", { href: `#/tasks?${new URLSearchParams({ ...(data.search ? { tasks: data.search } : {}), from })}` }, label);
    return [
      h("h2", {}, "Tasks"),
      data.first || data.more ? h("p", { class: "tools" }, data.first ? turn(data.first - TASKS, "Newer") : null, data.more ? turn(data.first + TASKS, "Older") : null,
        h("span", { class: "quiet" }, `${data.first + 1} to ${data.first + data.tasks.length}, newest first`)) : null,
      taskTable(app, data.tasks, data.names, "No tasks yet."),
    ];
  },
};

const offers = {
  seconds: 10,
  async load() {
    const [found, summary] = await Promise.all([get("frameworks"), loadSummary()]);
    return { offers: found.frameworks.flatMap((each) => each.offers.map((offer) => ({ ...offer, framework: each.name }))), names: names(summary) };
  },
  draw(app, data) {
    const hosts = new Map(Object.entries(data.names.agents));
    return [
      h("h2", {}, "Offers"),
      table(app, "offers", [
        ["Id", (offer) => offer.id],
        ["Framework", (offer) => frameworkLink(offer.framework_id, offer.framework), "wide"],
        ["Role", (offer) => offer.allocation_info?.role ?? ""],
        ["Agent", (offer) => agentLink(hosts, offer.slave_id)],
        ["CPUs", (offer) => number(offer.resources.cpus), "number"],
        ["Memory", (offer) => megabytes(offer.resources.mem), "number"],
        ["Disk", (offer) => megabytes(offer.resources.disk), "number"],
        ["Ports", (offer) => offer.resources.ports ?? "", "wide"],
      ], data.offers, { text: (offer) => `${offer.id} ${offer.framework} ${hosts.get(offer.slave_id)}`, empty: "No outstanding offers." }),
    ];
  },
};

const roles = {
  load: () => get("roles"),
  draw(app, data) {
    const amounts = (held) => Object.entries(held ?? {}).map(([name, value]) => `${name} ${name === "mem" || name === "disk" ? megabytes(value) : typeof value === "number" ? number(value) : value}`).join(", ") || "–";
    return [
      h("h2", {}, "Roles"),
      table(app, "roles", [
        ["Role", (role) => role.name],
        ["Weight", (role) => number(role.weight), "number"],
        ["Frameworks", (role) => number(role.frameworks.length), "number"],
        ["Guarantee", (role) => amounts(role.quota?.guarantee), "wide"],
        ["Limit", (role) => amounts(role.quota?.limit), "wide"],
        ["Allocated", (role) => amounts(role.allocated), "wide"],
        ["Offered", (role) => amounts(role.offered), "wide"],
        ["Reserved", (role) => amounts(role.reserved), "wide"],
      ], data.roles, { text: (role) => role.name, empty: "No roles in use." }),
    ];
  },
};

/** Addresses of executors and their files in Apache Mesos' page, which frameworks link to. `file` opens that file. */
const executor = {
  load(app, agent, framework, id, task) {
    const file = app.parameters.get("file");
    const root = latest(framework, id);
    const rest = file ? `&${new URLSearchParams({ root, file: 1 })}` : "";
    location.replace(`${sandbox(agent, file ? `${root}/${file}` : root, task)}${rest}`);
  },
};

const machine = (id) => id.hostname || id.ip;
const moment = (time) => new Date((time?.nanoseconds ?? 0) / 1e6).toLocaleString();

const maintenance = {
  async load() {
    const [schedule, status, { slaves }] = await Promise.all([get("maintenance/schedule"), get("maintenance/status"), loadSummary()]);
    return { agents: slaves.filter((agent) => agent.drain_info || agent.deactivated), windows: schedule.windows ?? [], draining: status.draining_machines ?? [], down: status.down_machines ?? [] };
  },
  draw: (app, data) => [
    h("h2", {}, "Maintenance"),
    h("h3", {}, "Draining and drained agents"),
    table(app, "drained", [
      ["Host", (agent) => h("a", { href: to("/agents", agent.id) }, agent.hostname)],
      ["State", agentState],
      ["Tasks left", (agent) => number(active(agent)), "number"],
      ["Since", (agent) => ago(agent.estimated_drain_start_time_seconds)],
    ], data.agents, { empty: ["None. To move an agent's tasks elsewhere, run ", h("code", {}, "mesosctl drain HOST"), "."] }),
    h("h3", {}, "Schedule"),
    table(app, "windows", [
      ["Machines", (each) => each.machine_ids.map(machine).join(", "), "wide"],
      ["From", (each) => moment(each.unavailability.start)],
      ["For", (each) => (each.unavailability.duration ? span(each.unavailability.duration.nanoseconds / 1e9) : "no end given")],
    ], data.windows, { empty: "Nothing is scheduled." }),
    h("h3", {}, "Scheduled machines"),
    table(app, "draining", [
      ["Machine", (each) => machine(each.id)],
      ["Frameworks that agreed", (each) => number((each.statuses ?? []).filter((status) => status.status === "ACCEPT").length), "number"],
      ["Frameworks that declined", (each) => number((each.statuses ?? []).filter((status) => status.status === "DECLINE").length), "number"],
    ], data.draining),
    h("h3", {}, "Machines that are down"),
    table(app, "down", [["Machine", machine]], data.down),
  ],
};

const app = new App([
  ["/", overview],
  ["/(?:agents|slaves)", agents],
  ["/(?:agents|slaves)/([^/]+)(?:/frameworks/[^/]+)?", agent],
  ["/agents/([^/]+)/log", filesView(agentFiles, () => "Agent log")],
  ["/(?:agents|slaves)/([^/]+)/frameworks/([^/]+)/executors/([^/]+)/tasks/([^/]+)/browse", executor],
  ["/(?:agents|slaves)/([^/]+)/frameworks/([^/]+)/executors/([^/]+)(?:/browse)?", executor],
  ["/(?:agents|slaves)/([^/]+)/browse", filesView(agentFiles, () => "Sandbox")],
  ["/sandbox/([^/]+)", filesView(agentFiles, () => "Sandbox")],
  ["/frameworks", frameworks],
  ["/frameworks/([^/]+)", framework],
  ["/tasks", tasks],
  ["/offers", offers],
  ["/roles", roles],
  ["/maintenance", maintenance],
  ["/log", filesView(() => "files", () => "Master log")],
]);
app.site = `Mesos ${location.hostname}`;
if (await checkLogin(app)) {
  cluster().then((name) => {
    if (name) document.querySelector("#cluster").textContent = app.site = name;
  });
  // Some pages need no summary, but their menu does. The page itself reports a master that does not answer.
  loadSummary().catch(() => {});
  app.start();
}
