// Jobs: their list, and one job with its runs, its output and its definition.

import { ago, facts, h, megabytes, number, span, table } from "../ui.js";
import { change, read, to } from "./api.js";
import { show } from "./dialog.js";
import { mayChange } from "./login.js";
import { logViewer } from "./logs.js";
import { isRunDisconnected } from "./outages.js";
import { button, moment, seconds } from "./parts.js";

const EMBED = { embed: "schedules,activeRuns,history" };
const RESULTS = {
  INITIAL: ["waiting", "wait"], STARTING: ["starting", "busy"], ACTIVE: ["running", "busy"],
  SUCCESS: ["succeeded", "good"], FAILED: ["failed", "bad"], MISSED: ["missed", "bad"],
};

/** Metronome's times end with `+0000`, which browsers need not understand. */
const iso = (time) => time?.replace("+0000", "Z");
const path = (id) => `v1/jobs/${encodeURIComponent(id)}`;
/** A job's place among the groups: `shop.dump` is at `/shop/dump`. */
const placeOf = (id) => `/${id.replaceAll(".", "/")}`;
const isOwn = (id) => mayChange(placeOf(id));
const completed = (job) => ({ activeRuns: [], ...job });
const nothing = () => h("span", { class: "quiet" }, "–");

/** The active, finished and missed runs, the newest first. */
const runsOf = ({ activeRuns, history }) => [
  ...activeRuns.map((run) => ({ ...run, tasks: run.tasks.map((task) => task.id), active: true })),
  ...history.successfulFinishedRuns.map((run) => ({ ...run, status: "SUCCESS" })),
  ...history.failedFinishedRuns.map((run) => ({ ...run, status: "FAILED" })),
  ...history.missedRuns.map((run) => ({ ...run, status: "MISSED", createdAt: run.plannedAt, tasks: [] })),
].sort((one, other) => other.createdAt.localeCompare(one.createdAt));

function result(run) {
  if (!run) return nothing();
  const [word, tone] = !run.finishedAt && isRunDisconnected(run.id) ? ["unconfirmed", "wait"] : RESULTS[run.status];
  return [h("span", { class: `state ${tone}` }, word), run.exitCode ? ` exit code ${run.exitCode}` : null, run.count > 1 ? ` ${number(run.count)} times` : null];
}

/** How long a finished run has run, without the time that it has waited for an agent. */
function took({ startedAt, finishedAt }) {
  if (!finishedAt) return nothing();
  return startedAt ? span(seconds(iso(finishedAt)) - seconds(iso(startedAt))) : h("span", { class: "quiet" }, "never started");
}

/** Says so if Marathon no longer has all of a job's runs. */
function cutNotice(job) {
  const { successCount, failureCount, missedCount } = job.history;
  const total = job.activeRuns.length + successCount + failureCount + missedCount;
  const listed = runsOf(job).reduce((sum, run) => sum + (run.count ?? 1), 0);
  return listed < total ? h("p", { class: "quiet" }, `Showing ${number(listed)} of ${number(total)} runs. Marathon keeps only the latest ones with each result.`) : null;
}

const schedule = ({ schedules: [first] }) => (first ? [h("code", {}, first.cron), ` ${first.timezone}`] : nothing());
const nextRun = ({ schedules: [first] }) => (first?.nextRunAt ? moment(iso(first.nextRunAt)) : first ? h("span", { class: "state wait" }, "paused") : nothing());
const lastResult = (job) => result(runsOf(job).find((run) => !run.active));
const lastSuccess = (job) => ago(seconds(iso(job.history.lastSuccessAt)));

function confirmed(app, { title, text, label, kind, send, done }) {
  show({
    title, label, kind, body: h("p", {}, text),
    async act() {
      await send();
      app.say(done);
      await app.again();
    },
  });
}

const runButton = (app, { id }) => (isOwn(id) ? button("Run now", `run-${id}`, () => confirmed(app, {
  title: `Run ${id}`, text: "A run will start as soon as an agent has room, even if another one is active.", label: "Run", send: () => change("POST", `${path(id)}/runs`), done: `Queued a run of ${id}.`,
}), { description: `Run now: ${id}` }) : null);

/** Pauses or resumes a schedule. It is read again, so that a change since the page was drawn is not undone. */
async function setEnabled(id, scheduleId, enabled) {
  const address = `${path(id)}/schedules/${encodeURIComponent(scheduleId)}`;
  await change("PUT", address, { body: { ...(await read(address)), enabled } });
}

const PAUSE = { label: "Pause", done: "Paused", text: "No scheduled run will start. Active runs continue, and you can still run the job by hand. Applying the job's file again resumes the schedule, unless the file disables it." };
const RESUME = { label: "Resume", done: "Resumed", text: "The next run will start at its scheduled time. The runs that were left out during the pause are not made up." };

function scheduleButton(app, { id, schedules: [first] = [] }) {
  if (!first || !isOwn(id)) return null;
  const { label, done, text } = first.enabled ? PAUSE : RESUME;
  const title = `${label} the schedule of ${id}`;
  const send = () => setEnabled(id, first.id, !first.enabled);
  return button(label, `schedule-${id}`, () => confirmed(app, { title, text, label, send, done: `${done} the schedule of ${id}.` }), { description: title });
}

const jobButtons = (app, job) => (isOwn(job.id) ? h("div", { class: "tools" }, runButton(app, job), scheduleButton(app, job)) : null);

const stopButton = (app, id, run) => (run.active && isOwn(id) ? button("Stop", `stop-${run.id}`, () => confirmed(app, {
  title: `Stop run ${run.id}`, text: "Its task will be killed, and the run will count as failed.", label: "Stop", kind: "danger", send: () => change("POST", `${path(id)}/runs/${run.id}/actions/stop`), done: `Stopping run ${run.id}.`,
}), { description: `Stop run ${run.id}` }) : null);

const heading = (app, job, more = null) => [
  h("nav", { class: "crumbs", "aria-label": "Jobs" }, h("a", { href: "#/jobs" }, "Jobs"), h("span", { class: "quiet", "aria-hidden": "true" }, "/"), more ? h("a", { href: to("jobs", job.id) }, job.id) : h("span", { "aria-current": "page" }, job.id)),
  h("div", { class: "head" }, h("h2", {}, more ? `${more} of ${job.id}` : job.id), jobButtons(app, job)),
];

const SCHEDULE_COLUMNS = [
  ["Job", (job) => h("a", { href: to("jobs", job.id) }, job.id), null, (job) => job.id],
  ["Schedule", schedule],
  ["Next run", nextRun, null, (job) => job.schedules[0]?.nextRunAt ?? "~"],
];

/** Returns the jobs with the fields that the search looks at. */
export async function loadSearchableJobs() {
  const all = await read("v1/jobs", { embed: "schedules" });
  return all.map(({ id, description, labels = {}, schedules = [], run }) => ({
    id, description, labels, schedules,
    kind: "job",
    place: placeOf(id),
    status: schedules[0]?.enabled === false ? "paused" : "",
    images: [run.docker?.image ?? run.ucr?.image.id].filter(Boolean),
  }));
}

/** Returns the failed and missed runs of all jobs, as events for a timeline. */
export async function loadJobFailures() {
  const all = await read("v1/jobs", { embed: "history" });
  return all.flatMap(({ id, history }) => {
    const event = { id, kind: "job-failed", subject: { id, kind: "job" } };
    return [
      ...history.failedFinishedRuns.map((run) => ({ ...event, time: iso(run.finishedAt), message: `job failed: ${run.message}`, taskId: run.tasks.at(-1) })),
      ...history.missedRuns.map((run) => ({ ...event, time: iso(run.plannedAt), message: `job missed ${run.count > 1 ? `${run.count} runs` : "a run"}: ${run.message}` })),
    ];
  });
}

/** Returns the runs of all jobs that wait to be started. */
export async function loadWaitingRuns() {
  const all = await read("v1/jobs", { embed: "activeRuns" });
  const waiting = all.flatMap((job) => completed(job).activeRuns).filter((run) => run.status === "INITIAL");
  return waiting.map(({ id, jobId, createdAt, message }) => ({ id, jobId, since: iso(createdAt), message }));
}

/** Returns the jobs that a search has found, as a table with a heading. */
export const drawFoundJobs = (app, found) => [
  h("h3", {}, "Jobs"),
  table(app, "jobs", [...SCHEDULE_COLUMNS, ["Description", (job) => job.description || null, "wide"]], found),
];

export const jobs = {
  load: async () => (await read("v1/jobs", EMBED)).map(completed),
  busy: (all) => all.some((job) => job.activeRuns.length),
  draw: (app, all) => [
    h("h2", {}, "Jobs"),
    all.length ? table(app, "jobs", [
      ...SCHEDULE_COLUMNS,
      ["Active", (job) => result(job.activeRuns[0])],
      ["Last result", lastResult],
      ["Last success", lastSuccess, null, (job) => job.history.lastSuccessAt ?? ""],
      ["", (job) => jobButtons(app, job)],
    ], all, { text: (job) => `${job.id} ${job.description}` }) : h("p", { class: "empty" }, "There are no jobs. ", h("code", {}, "mesosctl job apply"), " creates one."),
  ],
};

export const job = {
  load: async (app, id) => completed(await read(path(id), EMBED)),
  busy: ({ activeRuns }) => activeRuns.length > 0,
  draw(app, shown) {
    const { activeRuns, history, ...definition } = shown;
    const { id, run: task } = shown;
    return [
      heading(app, shown),
      shown.description ? h("p", {}, shown.description) : null,
      facts([
        ["Schedule", schedule(shown)],
        ["Next run", nextRun(shown)],
        ["Last success", lastSuccess(shown)],
        ["Runs", `${number(history.successCount)} succeeded, ${number(history.failureCount)} failed, ${number(history.missedCount)} missed`],
        ["Command", h("code", {}, [task.docker?.image ?? task.ucr?.image.id, task.cmd ?? task.args?.join(" ")].filter(Boolean).join(": "))],
        ["Resources", `${number(task.cpus)} CPUs, ${megabytes(task.mem)}`],
      ]),
      h("h3", {}, "History"),
      cutNotice(shown),
      table(app, "runs", [
        ["Run", (run) => run.id ?? nothing()],
        ["Created", (run) => moment(iso(run.createdAt))],
        ["Took", took],
        ["Result", result],
        ["Message", (run) => (run.status === "SUCCESS" ? "" : run.message), "wide"],
        ["", (run) => h("span", { class: "links" },
          run.tasks.length ? h("a", { href: `${to("jobs", id, "logs")}?instance=${encodeURIComponent(run.tasks.at(-1))}`, "aria-label": `Logs of run ${run.id}` }, "Logs") : null,
          stopButton(app, id, run))],
      ], runsOf(shown), { empty: "It has not run yet." }),
      h("details", { "data-key": "definition" }, h("summary", {}, "Definition"), h("pre", {}, JSON.stringify(definition, null, 2))),
    ];
  },
};

export const jobLogs = {
  load: (app, id) => Promise.all([read("v2/logs/sources", { id: `job:${id}` }), read(path(id), { embed: "history" })]),
  draw: (app, [{ sources }, { history }], id) => [
    heading(app, { id }, "Logs"),
    logViewer(app, { id: `job:${id}`, sources, diagnosis: {}, failedRuns: history?.failedFinishedRuns }),
  ],
};
