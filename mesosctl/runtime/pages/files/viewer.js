// The viewer of logs and other files, which Marathon's page and the sandboxes share. It follows a file, and searches it.

import { Search, Tail } from "./excerpts.js";
import { h } from "./ui.js";

document.head.append(h("link", { rel: "stylesheet", href: new URL("viewer.css", import.meta.url) }));

/** Between requests: a file that does not grow is asked less often. */
const POLL_MS = { first: 500, last: 4000 };
const TYPING_MS = 300;
const MARKS_IN_A_LINE = 20;
/** A view this close to the end of the text is at the end. */
const END_PIXELS = 5;
const FORBIDDEN = 403;

/** Returns the lines of a text with the occurrences of a pattern marked. The pattern has one group. */
const highlight = (text, pattern) => h("span", {}, text.split(/(?<=\n)/).map((line) => {
  const parts = line.split(pattern, 2 * MARKS_IN_A_LINE);
  return h("span", {}, parts.map((part, index) => (index % 2 ? h("mark", {}, part) : part)), line.slice(parts.join("").length));
}));

/**
 * Shows the file that `open` was given, until `close`. It updates itself, and outlives the redraws of the page around it.
 *
 * `excerpts.js` says how a file is read. A file also has a `name` for messages. It may have `onRead(piece)`, and a noun
 * for its `writer`.
 */
export class Viewer {
  /** `choices` stand before the viewer's own tools, and `links` after them. `notices` stand above the text. */
  constructor({ choices = [], links = [], notices = [] }) {
    this.follow = h("input", { type: "checkbox", checked: true, change: () => this.setFollowing(this.follow.checked) });
    this.wrap = h("input", { type: "checkbox", checked: true, change: () => this.rewrap() });
    this.words = h("input", { type: "search", placeholder: "Find in the log", "aria-label": "Find in the log", input: () => this.begin(TYPING_MS) });
    this.state = h("strong", {});
    this.note = h("span", {});
    this.earlier = h("button", { type: "button", hidden: true, click: () => this.loadEarlier() }, "Load earlier lines");
    this.text = h("pre", { class: "log", tabindex: "0", role: "region", "aria-label": "Log", scroll: () => this.noteScrolling() });
    this.root = h("div", { class: "viewer" },
      h("div", { class: "tools" }, choices, this.words, h("span", { class: "toggles" }, h("label", {}, this.follow, "Follow"), h("label", {}, this.wrap, "Wrap")), links),
      notices,
      h("figure", {}, h("figcaption", {}, h("span", {}, this.state, " ", this.note), this.earlier), this.text));

    /** What is shown, a `Tail` or a `Search`. Null while the viewer is closed. */
    this.excerpt = null;
    this.shownText = "";
    /** The scroll position that was last set or seen. */
    this.top = 0;
    new ResizeObserver(() => this.keepPosition()).observe(this.text);
  }

  open(file) {
    this.file = file;
    this.begin(0);
  }

  close() {
    clearTimeout(this.timer);
    this.excerpt = null;
  }

  /** Whether the user only watches, so that another file may take this one's place. */
  get isIdle() {
    return this.follow.checked && !this.words.value && !this.hasSelection();
  }

  /** Forgets what was read, and starts to read after a delay. */
  begin(delay) {
    this.excerpt = this.words.value ? new Search(this.file, this.words.value) : new Tail(this.file);
    Object.assign(this, { error: null, isComplete: false, pause: POLL_MS.first });
    this.follow.checked = true;
    this.draw();
    this.schedule(delay);
  }

  schedule(delay) {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.poll(), delay);
  }

  async poll() {
    const { excerpt } = this;
    if (document.hidden) return this.schedule(POLL_MS.first);
    if (this.reading === excerpt) return;

    this.reading = excerpt;
    let hasGrown = false;
    let error = null;
    try {
      hasGrown = await excerpt.advance(() => this.checkFollowing());
    } catch (thrown) {
      error = thrown;
    }
    if (this.reading === excerpt) this.reading = null;
    if (excerpt !== this.excerpt) return;

    const { latest } = excerpt;
    const hasMore = latest?.nextOffset < latest?.size;
    this.error = error;
    this.isComplete = !error && Boolean(latest.ended) && !hasMore && !excerpt.isBehind;
    if (hasGrown) this.draw();
    else this.describe();

    // Every failure but a refusal may pass: even an agent that the master does not know can return.
    this.pause = hasGrown ? POLL_MS.first : Math.min(2 * this.pause, POLL_MS.last);
    if (!this.isComplete && error?.status !== FORBIDDEN) this.schedule(hasGrown && hasMore ? 0 : this.pause);
    if (!error) this.file.onRead?.(latest);
  }

  async loadEarlier() {
    const { excerpt } = this;
    this.setFollowing(false);
    const error = await excerpt.readEarlier().catch((thrown) => thrown);
    if (excerpt !== this.excerpt) return;

    const fromEnd = this.text.scrollHeight - this.text.scrollTop;
    this.error = error;
    this.draw();
    this.scrollTo(this.text.scrollHeight - fromEnd);
    if (error) this.schedule(POLL_MS.last);
  }

  setFollowing(follows) {
    this.follow.checked = follows;
    if (!this.excerpt) return;
    this.describe();
    if (!follows) return;
    if (this.hasSelection()) getSelection().removeAllRanges();
    this.keepPosition();
    this.schedule(0);
  }

  /** Returns whether to follow. Selecting text pauses, as scrolling up does. */
  checkFollowing() {
    this.noteScrolling();
    if (this.hasSelection()) this.setFollowing(false);
    return this.follow.checked;
  }

  hasSelection() {
    const selection = getSelection();
    return !selection.isCollapsed && this.text.contains(selection.anchorNode);
  }

  /** Pauses if the user has scrolled up, and resumes at the end. A gap that only the layout has made changes nothing. */
  noteScrolling() {
    const { scrollTop, scrollHeight, clientHeight } = this.text;
    const isAtEnd = scrollHeight - scrollTop - clientHeight < END_PIXELS;
    const moved = scrollTop - this.top;
    this.top = scrollTop;
    if (moved < 0 && !isAtEnd) this.setFollowing(false);
    if (moved > 0 && isAtEnd && !this.follow.checked && !this.hasSelection()) this.setFollowing(true);
  }

  scrollTo(top) {
    this.text.scrollTop = top;
    this.top = this.text.scrollTop;
  }

  keepPosition() {
    this.scrollTo(this.follow.checked ? this.text.scrollHeight : this.text.scrollTop);
  }

  rewrap() {
    this.text.classList.toggle("unwrapped", !this.wrap.checked);
    this.keepPosition();
  }

  /** Shows the excerpt. If it has only grown, the old text stays in place, and with it the user's selection. */
  draw() {
    const { text, pattern } = this.excerpt;
    if (!text.startsWith(this.shownText)) {
      this.text.replaceChildren();
      this.shownText = "";
    }
    const added = text.slice(this.shownText.length);
    if (added) this.text.append(pattern ? highlight(added, pattern) : added);
    this.shownText = text;
    this.keepPosition();
    this.describe();
  }

  describe() {
    const { error, excerpt } = this;
    const [state, tone] = this.findState();
    const facts = excerpt.latest && (excerpt.latest.size ? excerpt.describe(this.shownText) : `${this.file.name} is empty.`);
    const note = error?.message ?? [facts, excerpt.remark].filter(Boolean).join(" ");

    if (this.state.textContent !== state) this.state.textContent = state;
    if (this.note.textContent !== note) this.note.textContent = note;
    this.state.className = tone;
    this.earlier.hidden = !excerpt.hasEarlier;
  }

  findState() {
    if (this.error) return [this.error.status === FORBIDDEN ? "Refused." : "Not following, retrying.", "bad"];
    if (!this.excerpt.latest) return ["Loading…", ""];
    if (this.isComplete) return [`This ${this.file.writer} has ended.`, ""];
    return this.follow.checked ? ["Following.", "good"] : ["Paused.", "wait"];
  }
}
