// The output of an app, a pod or a job, read through Marathon: chooses the task and the file that the viewer shows.

import { PIECE_BYTES, printable } from "../excerpts.js";
import { h } from "../ui.js";
import { Viewer } from "../viewer.js";
import { read } from "./api.js";
import { moment, shortId } from "./parts.js";

export { printable };

const FILES = ["stdout", "stderr"];
const FIRST_LINES = 500;
const QUOTED_CHARACTERS = 200;

export const loadSources = ({ id }) => read("v2/logs/sources", { id });

const describeSource = (source) => `${[shortId(source.instance), source.container].filter(Boolean).join("/")} on ${source.host}, ${moment(source.stagedAt)}`;

class TaskLogs {
  constructor(app, id) {
    Object.assign(this, { app, id, isJob: id.startsWith("job:") });
    this.noun = this.isJob ? "run" : "instance";
    /** The file that the user or the address has chosen. Without one, stderr is shown in place of an empty stdout. */
    this.chosenFile = app.parameters.get("file");
    this.list = h("select", { "aria-label": "Instance", change: () => this.chooseTask(this.list.value) });
    this.files = FILES.map((name) => h("button", { type: "button", click: () => this.chooseFile(name) }, name));
    this.taskNotice = h("p", { class: "notice", "aria-live": "polite" });
    this.failureNotice = h("p", { class: "notice" });
    this.fileNotice = h("p", { class: "notice" });
    this.viewer = new Viewer({
      choices: [this.list, h("span", { class: "switch", role: "group", "aria-label": "File" }, this.files)],
      notices: [this.taskNotice, this.failureNotice, this.fileNotice],
    });
  }

  chooseTask(task) {
    this.movedTo = null;
    this.open(task, this.wantedFile);
    this.app.set("instance", task);
  }

  chooseFile(file) {
    this.chosenFile = file;
    this.open(this.task, file);
    this.app.set("file", file);
  }

  /** Shows a file of a task. `wantedFile` is the one to show of the next task. */
  open(task, name, wantedFile = name) {
    Object.assign(this, { task, wantedFile });
    this.files.forEach((button, index) => button.setAttribute("aria-pressed", String(FILES[index] === name)));
    this.fileNotice.replaceChildren(...(name === wantedFile ? [] : ["stdout was empty, so this is stderr."]));

    const readLog = (query) => read("v2/logs", { id: this.id, instance: task, file: name, ...query });
    this.viewer.open({
      name,
      writer: this.noun,
      read: (offset, length) => readLog({ offset, length }),
      async readEnd() {
        const piece = await readLog({ tail: FIRST_LINES, length: PIECE_BYTES });
        return { ...piece, startsLine: piece.size - piece.offset < PIECE_BYTES };
      },
      onRead: (piece) => name === "stdout" && this.checkStderr(piece, readLog),
    });
  }

  /** Shows stderr in place of an empty stdout, because many servers log only there. Quotes it when the task has ended. */
  async checkStderr({ size, ended }, readLog) {
    const replacesStdout = size === 0 && !this.chosenFile;
    if (!replacesStdout && !ended) return;
    const { excerpt } = this.viewer;
    const stderr = await readLog({ file: "stderr", tail: 5, executor: false }).catch(() => ({ data: "" }));
    const line = printable(stderr.data).trim().split("\n").at(-1);
    if (!line || excerpt !== this.viewer.excerpt) return;

    if (replacesStdout) {
      this.open(this.task, "stderr", "stdout");
      return;
    }
    const quote = h("code", {}, line.length > QUOTED_CHARACTERS ? `${line.slice(0, QUOTED_CHARACTERS).toWellFormed()}…` : line);
    this.fileNotice.replaceChildren(h("span", {}, "stderr ends with: ", quote), h("button", { type: "button", click: () => this.chooseFile("stderr") }, "Show stderr"));
  }

  /** Returns the task that has taken the open one's place: a job's newest run, or the newest instance if this one has ended. */
  findSuccessor(sources) {
    const listed = sources.find((source) => source.taskId === this.task);
    if (listed) this.source = listed;
    if (listed?.ended === false && !this.isJob) return null;

    const shown = this.source?.taskId === this.task ? this.source : null;
    const later = sources.filter((source) => !shown || (source.stagedAt > shown.stagedAt && source.container === shown.container));
    const running = later.filter((source) => !source.ended);
    return (running.length && !this.isJob ? running : later).toSorted((one, other) => other.stagedAt.localeCompare(one.stagedAt))[0];
  }

  /** Moves on to a newer task, or offers to. The output of a crash, and a task that the user has chosen, stay. */
  update(sources, isFailing, failedRuns) {
    let successor = this.findSuccessor(sources);
    const hasEnded = !sources.some((source) => source.taskId === this.task && !source.ended);
    if (successor && hasEnded && !isFailing && !this.app.parameters.has("instance") && this.viewer.isIdle) {
      this.open(successor.taskId, this.wantedFile);
      this.source = this.movedTo = successor;
      successor = null;
    }

    const failed = failedRuns.find((run) => run.tasks.includes(this.task));
    this.failureNotice.textContent = failed ? `This run has failed: ${failed.message}` : "";

    const key = JSON.stringify([sources, this.task]);
    if (key === this.drawn) return;
    this.drawn = key;
    this.drawList(sources);
    this.drawTaskNotice(successor);
  }

  /** Offers these tasks. The open one stays, even if Marathon has forgotten it. */
  drawList(sources) {
    const option = (source) => h("option", { value: source.taskId }, describeSource(source));
    const group = (label, members) => (members.length ? h("optgroup", { label }, members.map(option)) : "");
    const forgotten = sources.some((source) => source.taskId === this.task) ? "" : h("option", { value: this.task }, shortId(this.task));
    this.list.replaceChildren(forgotten, group("Running", sources.filter((source) => !source.ended)), group("Ended", sources.filter((source) => source.ended)));
    this.list.value = this.task;
  }

  drawTaskNotice(successor) {
    const { noun } = this;
    this.taskNotice.replaceChildren();
    if (successor) {
      const show = h("button", { type: "button", click: () => this.chooseTask(successor.taskId) }, `Show the newer ${noun}`);
      this.taskNotice.append(h("span", {}, `There is a newer ${noun}: ${describeSource(successor)}.`), show);
    } else if (this.movedTo) {
      this.taskNotice.append(`This is a new ${noun}, from ${moment(this.movedTo.stagedAt)}. The list also has the earlier one.`);
    }
  }
}

let logs = null;

/** Opens the task that the address names, else the one that crashed last, else the first one. */
export function logViewer(app, { id, sources, diagnosis: { failing }, failedRuns = [] }) {
  if (!logs) {
    const task = app.parameters.get("instance") ?? failing?.taskId ?? sources[0]?.taskId;
    if (!task) return h("p", { class: "empty" }, "There are no logs, because no instance has run recently.");
    logs = new TaskLogs(app, id);
    logs.open(task, app.parameters.get("file") ?? (task === failing?.taskId ? "stderr" : "stdout"));
    app.leave = () => {
      logs.viewer.close();
      logs = null;
    };
  }
  logs.update(sources, Boolean(failing), failedRuns);
  return logs.viewer.root;
}
