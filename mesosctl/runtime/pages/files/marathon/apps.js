// The applications and pods: problems first, then the groups as folders, or what matches the search and the filters.

import { counted, h, megabytes, number, table, withCode } from "../ui.js";
import { mainUrl, shortUrl } from "./access.js";
import { createGroup, destroyGroup, scaleGroup } from "./actions.js";
import { below, groupLink, linkTo, name, parent, read } from "./api.js";
import { edit, editPod } from "./editor.js";
import { drawFoundJobs, loadSearchableJobs } from "./jobs.js";
import { creatableIn, mayChange } from "./login.js";
import { button, crumbs, healthBar, healthOf, labelLinks, sentence, standing, status, STATUSES } from "./parts.js";
import { exactFirst, matches } from "./search.js";
import { needs } from "./subject.js";

const MAX_PROBLEMS = 8;
/** The statuses that a group shows for its members. */
const NOTABLE = STATUSES.slice(0, STATUSES.indexOf("running"));

/** The part of an app or a pod that the list shows. */
function listed(spec, diagnosis) {
  const { id, kind, instances: { desired, running, old } } = diagnosis;
  const { cpus, mem, images } = needs(spec);
  return { id, kind, ...standing(diagnosis), url: mainUrl(diagnosis), desired, running: running + old, health: healthOf(diagnosis), cpus: cpus * desired, mem: mem * desired, labels: spec.labels ?? {}, images };
}

const tree = (group) => [group, ...(group.groups ?? []).flatMap(tree)];

export const apps = {
  async load() {
    const [{ apps }, root, pods, jobs] = await Promise.all([read("v2/apps", { embed: "apps.diagnosis" }), read("v2/groups", { embed: "group.groups" }), read("v2/pods/::status"), loadSearchableJobs()]);
    const rows = [...apps.map((app) => listed(app, app.diagnosis)), ...pods.map((pod) => listed(pod.spec, pod.diagnosis))];
    return { rows: rows.sort((one, other) => (one.id < other.id ? -1 : 1)), groups: tree(root).map((group) => group.id), jobs };
  },

  draw(app, data, group = "/") {
    if (!data.groups.includes(group)) return [crumbs(group), h("p", {}, `There is no group ${group}. `, h("a", { href: "#/" }, "Back to all applications"))];
    const members = data.rows.filter((each) => below(group, each.id));
    const { text, label, status: chosen } = Object.fromEntries(app.parameters);
    const isMatch = (row) => (!text || matches(text, row)) && (!label || hasLabel(row, label));
    const searched = exactFirst(text, members.filter(isMatch), (row) => row.id);
    const shown = searched.filter((row) => !chosen || row.status === chosen);
    // The statuses to choose from are those of apps and pods.
    const jobs = chosen ? [] : data.jobs.filter((job) => below(group, job.place) && isMatch(job));
    const isFiltered = Boolean(text || label || chosen);
    const isEmpty = !members.length && !data.groups.some((each) => below(group, each));
    return [
      head(app, group, members),
      isFiltered ? null : problems(members),
      members.length ? totals(app, searched, chosen, label, isFiltered) : null,
      shown.length && shown.length < members.length ? h("p", { class: "quiet" }, `Showing ${number(shown.length)} of ${number(members.length)} apps and pods.`) : null,
      isFiltered ? results(app, shown, jobs, group) : isEmpty ? nothing(app, group) : folder(app, data.groups, group, members),
    ];
  },
};

/** By `name` or `name=value`. */
const hasLabel = (row, label) => Object.entries(row.labels).some(([key, value]) => label === key || label === `${key}=${value}`);

function head(app, group, members) {
  const home = creatableIn(group);
  const tools = h("div", { class: "tools" },
    home ? [
      button("New application", "new", () => edit(app, null, home), { kind: "primary" }),
      button("New pod", "new-pod", () => editPod(app, null, home)),
      button("New group", "new-group", () => createGroup(app, home)),
    ] : null,
    group !== "/" && mayChange(group) ? [
      members.some((each) => each.kind === "app") ? button("Scale group", "scale-group", () => scaleGroup(app, group)) : null,
      button("Destroy group", "destroy-group", () => destroyGroup(app, group, members.map((each) => each.id)), { kind: "danger" }),
    ] : null);
  return [group === "/" ? null : crumbs(group), h("div", { class: "head" }, h("h2", {}, group === "/" ? "Applications" : name(group)), tools)];
}

const nothing = (app, group) => h("div", { class: "empty" },
  h("p", {}, group === "/" ? "No applications yet." : "This group is empty."),
  mayChange(group) ? [h("p", { class: "quiet" }, "Create one from a form or JSON."), button("New application", "first", () => edit(app, null, group))] : null);

const sum = (rows, value) => rows.reduce((total, each) => total + value(each), 0);
const gravity = (row) => Math.min(...(row.members ?? [row]).map((each) => STATUSES.indexOf(each.status)), STATUSES.length);
const countsByStatus = (rows, statuses) => statuses.map((each) => [each, rows.filter((row) => row.status === each).length]).filter(([, count]) => count);

/** Everything that has a cause, however deep in the groups, the worst first. */
function problems(rows) {
  const troubled = rows.filter((row) => row.message).sort((one, other) => gravity(one) - gravity(other));
  if (!troubled.length) return null;
  const hidden = troubled.length - MAX_PROBLEMS;
  return h("section", { class: "card bad problems", "aria-label": "Problems" },
    h("h3", {}, counted(troubled.length, "problem")),
    h("ul", {}, troubled.slice(0, MAX_PROBLEMS).map((row) => h("li", {}, h("a", { href: linkTo(row) }, h("span", {}, status(row.status)), h("strong", {}, row.id), h("span", {}, withCode(sentence(row.message))))))),
    hidden > 0 ? h("p", { class: "quiet" }, `Choose a status below to see the other ${number(hidden)}.`) : null);
}

/** How many there are in each status; each count is a filter. */
function totals(app, rows, chosen, label, isFiltered) {
  const choice = (value, ...content) => h("button", { type: "button", class: "choice", "data-key": `by-${value}`, "aria-pressed": String(value === (chosen ?? "")), click: () => app.set("status", value === chosen ? "" : value, "apps") }, content);
  return h("div", { class: "totals" },
    h("div", { class: "choices", role: "group", "aria-label": "Filter by status" },
      choice("", `All ${number(rows.length)}`),
      countsByStatus(rows, STATUSES).map(([each, count]) => choice(each, status(each), ` ${number(count)}`))),
    label ? h("span", { class: "label" }, label) : null,
    isFiltered ? button("Clear", "clear", () => { location.hash = `#${app.path}`; }) : null,
    h("span", { class: "quiet end" }, `${number(sum(rows, (row) => row.running))} of ${counted(sum(rows, (row) => row.desired), "instance")}, ${number(sum(rows, (row) => row.cpus))} CPUs, ${megabytes(sum(rows, (row) => row.mem))}`));
}

/** A status. For a group, how many members need attention, or else how many run and are suspended. */
function statusCell(row) {
  if (!row.members) return status(row.status);
  const notable = countsByStatus(row.members, NOTABLE);
  const counts = notable.length ? notable : countsByStatus(row.members, STATUSES);
  return h("span", {}, counts.map(([name, count]) => h("span", { class: "count" }, status(name), ` ${number(count)}`)));
}

const columns = (title) => [
  ["Name", title, "wide", (row) => row.id],
  ["Status", statusCell, "wide", gravity],
  ["Running", (row) => `${number(row.running)} of ${number(row.desired)}`, "number", (row) => row.running],
  ["Health", (row) => healthBar(row.health), null, ({ health, desired }) => -(health.unhealthy + health.failing + health.unserved) || (health.healthy + health.running) / (desired || 1)],
  ["CPUs", (row) => number(row.cpus), "number", (row) => row.cpus],
  ["Memory", (row) => megabytes(row.mem), "number", (row) => row.mem],
];

const named = (row, text) => [h("a", { href: linkTo(row) }, text), row.kind === "pod" ? h("small", { class: "quiet" }, " pod") : null, row.url ? shortUrl(row.url) : null, labelLinks(row.labels, Boolean(row.url))];

/** The matches below a group: apps and pods with their path from the group and their cause, and then jobs. */
function results(app, rows, jobs, group) {
  if (!rows.length && !jobs.length) return h("p", { class: "quiet" }, "No apps, pods or jobs match.");
  const title = (row) => [named(row, row.id.slice(group === "/" ? 1 : group.length + 1)), row.message ? h("div", { class: "quiet" }, withCode(sentence(row.message))) : null];
  return [rows.length ? table(app, "apps", columns(title), rows) : null, jobs.length ? drawFoundJobs(app, jobs) : null];
}

/** A group as a row, with the sums of all its members. */
function summed(id, members) {
  const total = (fields, of) => Object.fromEntries(fields.map((field) => [field, sum(members, (each) => of(each)[field])]));
  const health = total(["unhealthy", "failing", "unserved", "unconfirmed", "healthy", "running", "old", "missing"], (each) => each.health);
  return { id, members, health, ...total(["desired", "running", "cpus", "mem"], (each) => each) };
}

/** The groups, apps and pods right below a group. */
function folder(app, groups, group, members) {
  const folders = new Map(groups.filter((id) => id !== "/" && parent(id) === group).map((id) => [id, []]));
  const own = [];
  for (const each of members) {
    const end = each.id.indexOf("/", group === "/" ? 1 : group.length + 1);
    (end < 0 ? own : folders.get(each.id.slice(0, end)))?.push(each);
  }
  const content = (rows) => ["app", "pod"].map((kind) => [rows.filter((each) => each.kind === kind).length, kind]).filter(([count]) => count).map((each) => counted(...each)).join(", ");
  const title = (row) => (row.members
    ? [h("a", { class: "folder", href: groupLink(row.id) }, `${name(row.id)}/`), " ", h("small", { class: "quiet" }, content(row.members) || "empty")]
    : named(row, name(row.id)));
  const rows = [...folders].map((each) => summed(...each));
  return table(app, "apps", columns(title), [...rows.filter((row) => row.members.length), ...own, ...rows.filter((row) => !row.members.length)]);
}
