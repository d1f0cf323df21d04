// The output of an instance, read through Marathon: follows it, searches it, and wraps its lines.

import { bytes, counted, h, number } from "../ui.js";
import { read } from "./api.js";
import { moment, shortId } from "./parts.js";

const FILES = ["stdout", "stderr"];
const FIRST_LINES = 500;
const PIECE_BYTES = 262_144;
/** Following keeps this many bytes, plus those of "Load earlier lines". It skips ahead if it is this far behind. */
const KEPT_BYTES = 2 * PIECE_BYTES;
const MAX_MATCHES = 2000;
/** Between requests: a log that is silent is asked less often. */
const POLL_MS = { first: 500, last: 4000 };

/** Text without the colours and cursor movements of a terminal. */
export const printable = (text) => text.replace(/\x1b\[[0-9;?]*[A-Za-z]/g, "");

export const loadSources = ({ id }) => read("v2/logs/sources", { id });

/** A line with each occurrence of a pattern marked. The pattern has one group. */
const highlighted = (line, pattern) => line.split(pattern).map((part, index) => (index % 2 ? h("mark", {}, part) : part));

/** Updates itself, and outlives the redraws of the page around it. */
class LogViewer {
  constructor(app, id, task) {
    Object.assign(this, { app, id, task, round: 0, pieces: [] });
    /** The file that the user or the address has chosen. Without one, stderr is shown in place of an empty stdout. */
    this.chosenFile = app.parameters.get("file");
    const toggle = (title, change) => {
      const box = h("input", { type: "checkbox", checked: true, change });
      return [box, h("label", {}, box, title)];
    };
    const [follow, followLabel] = toggle("Follow", () => this.follow.checked && this.poll());
    const [wrap, wrapLabel] = toggle("Wrap", () => this.text.classList.toggle("unwrapped", !wrap.checked));
    this.follow = follow;
    this.source = h("select", { "aria-label": "Instance", change: () => this.open(this.source.value, this.replacesStdout ? "stdout" : this.file) });
    this.files = FILES.map((name) => h("button", { type: "button", click: () => this.choose(name) }, name));
    this.search = h("input", { type: "search", placeholder: "Find in the log", "aria-label": "Find in the log", input: () => this.draw() });
    this.text = h("pre", { tabindex: "0", role: "region", "aria-label": "Log" });
    this.note = h("span", {});
    this.earlier = h("button", { type: "button", class: "plain", hidden: true, click: () => this.loadEarlier() }, "Load earlier lines");
    this.root = h("div", { class: "logs" },
      h("div", { class: "tools" }, this.source, h("span", { class: "switch", role: "group", "aria-label": "File" }, this.files), this.search, followLabel, wrapLabel),
      h("figure", { class: "output" }, h("figcaption", {}, this.note, this.earlier), this.text));
  }

  /** Offers these tasks. The open one stays, even if Marathon has forgotten it. */
  offer(sources) {
    const key = JSON.stringify([sources, this.task]);
    if (key === this.offered) return;
    this.offered = key;
    const option = (each) => h("option", { value: each.taskId }, `${[shortId(each.instance), each.container].filter(Boolean).join("/")} on ${each.host}, ${moment(each.stagedAt)}`);
    const group = (label, members) => (members.length ? h("optgroup", { label }, members.map(option)) : "");
    const forgotten = sources.some((each) => each.taskId === this.task) ? "" : h("option", { value: this.task }, shortId(this.task));
    this.source.replaceChildren(forgotten, group("Running", sources.filter((each) => !each.ended)), group("Ended", sources.filter((each) => each.ended)));
    this.source.value = this.task;
  }

  choose(file) {
    this.chosenFile = file;
    this.app.set("file", file);
    this.open(this.task, file);
  }

  open(task, file, replacesStdout = false) {
    Object.assign(this, { task, file, replacesStdout, pieces: [], last: null, error: null, kept: KEPT_BYTES, pause: POLL_MS.first });
    this.files.forEach((button, index) => button.setAttribute("aria-pressed", String(FILES[index] === file)));
    this.app.set("instance", task);
    this.draw();
    this.poll();
  }

  close() {
    this.round += 1;
    clearTimeout(this.timer);
  }

  read(query) {
    return read("v2/logs", { id: this.id, instance: this.task, file: this.file, ...query });
  }

  /** Whether to show stderr instead, given an answer for the open file. Many servers log only there. */
  async prefersStderr({ size }) {
    if (this.chosenFile || this.file !== "stdout" || size !== 0) return false;
    return this.read({ file: "stderr", tail: 1 }).then((stderr) => stderr.size > 0, () => false);
  }

  async poll() {
    this.close();
    const { round, last } = this;
    if (!document.hidden && (!last || !this.isBeingRead())) {
      const continues = last && last.size - last.nextOffset < KEPT_BYTES;
      const answer = await this.read(continues ? { offset: last.nextOffset, length: PIECE_BYTES } : { tail: FIRST_LINES }).catch((error) => ({ error }));
      const prefersStderr = round === this.round && (await this.prefersStderr(answer));
      if (round !== this.round) return;
      if (prefersStderr) {
        this.open(this.task, "stderr", true);
        return;
      }

      this.error = answer.error;
      if (answer.error) this.pause = POLL_MS.last;
      else this.append(answer);
      if (answer.data || answer.offset !== last?.nextOffset) this.draw();
      else this.describe();
      const isOver = answer.error ? [403, 404].includes(answer.error.status) : answer.ended && answer.nextOffset >= answer.size;
      if (isOver) return;
    }
    this.timer = setTimeout(() => this.follow.checked && this.poll(), this.pause);
  }

  /** A piece that does not continue the others replaces them: the file was truncated, or lines were skipped. */
  append(piece) {
    if (piece.offset !== this.last?.nextOffset) this.pieces = [];
    this.pause = piece.data ? POLL_MS.first : Math.min(2 * this.pause, POLL_MS.last);
    this.last = piece;
    if (!piece.data) return;
    this.pieces.push(piece);
    while (piece.nextOffset - this.pieces[0].offset > this.kept) this.pieces.shift();
  }

  async loadEarlier() {
    const [first] = this.pieces;
    const offset = Math.max(0, first.offset - PIECE_BYTES);
    const piece = await this.read({ offset, length: first.offset - offset }).catch((error) => ({ error }));
    if (first !== this.pieces[0]) return;
    this.error = piece.error;
    if (!piece.error) this.pieces.unshift(piece);
    const fromEnd = this.text.scrollHeight - this.text.scrollTop;
    this.kept += PIECE_BYTES;
    this.draw();
    this.text.scrollTop = this.text.scrollHeight - fromEnd;
  }

  atEnd() {
    return this.text.scrollHeight - this.text.scrollTop - this.text.clientHeight < 20;
  }

  /** Following pauses while the user has scrolled up or selected text. */
  isBeingRead() {
    const selection = getSelection();
    return !this.atEnd() || (!selection.isCollapsed && this.text.contains(selection.anchorNode));
  }

  /** Shows the lines that match the search. It stays at the end only if it was there. */
  draw() {
    const stays = this.atEnd();
    const text = printable(this.pieces.map((piece) => piece.data).join("")).replace(/\n$/, "");
    const all = text ? text.split("\n") : [];
    const pattern = this.search.value ? new RegExp(`(${this.search.value.replace(/[^\w\s]/g, (sign) => `\\u${sign.charCodeAt(0).toString(16).padStart(4, "0")}`)})`, "i") : null;
    const matching = pattern ? all.filter((line) => pattern.test(line)) : all;
    const shown = pattern ? matching.slice(-MAX_MATCHES) : all;
    this.counts = pattern ? `${number(matching.length)} of ${counted(all.length, "line")} match${shown.length < matching.length ? ` (the last ${number(shown.length)} are shown)` : ""}` : counted(all.length, "line");
    this.text.replaceChildren(pattern ? h("span", {}, shown.map((line) => [highlighted(line, pattern), "\n"])) : shown.join("\n"));
    if (stays) this.text.scrollTop = this.text.scrollHeight;
    this.describe();
  }

  describe() {
    const { last } = this;
    const facts = last && `${last.size ? `${this.counts}, file of ${bytes(last.size)}` : `${this.file} is empty`}${last.ended ? ". This instance has ended." : ""}`;
    const reason = this.replacesStdout ? "stdout was empty, so this is stderr: " : "";
    const note = this.error?.message ?? (facts ? reason + facts : "Loading…");
    if (this.note.textContent !== note) this.note.textContent = note;
    this.note.className = this.error ? "wrong" : "";
    this.earlier.hidden = !this.pieces[0]?.offset;
  }
}

let viewer = null;

/** Opens the task that the address names, else the one that crashed last, else the first one. */
export function logViewer(app, { id, sources, diagnosis: { failing } }) {
  if (!viewer) {
    const task = app.parameters.get("instance") ?? failing?.taskId ?? sources[0]?.taskId;
    if (!task) return h("p", { class: "empty" }, "There are no logs, because no instance has run recently.");
    const file = app.parameters.get("file") ?? (task === failing?.taskId ? "stderr" : "stdout");
    viewer = new LogViewer(app, id, task);
    app.leave = () => {
      viewer.close();
      viewer = null;
    };
    queueMicrotask(() => viewer.open(task, file));
  }
  viewer.offer(sources);
  return viewer.root;
}
