// What the viewer has read of a growing file: its end (`Tail`), or its lines that match a search (`Search`).
//
// A file has `read(offset, length)` and `readEnd()`. Both resolve to a piece, `{ data, offset, nextOffset, size }`, whose
// text ends with a whole character. Offsets count bytes. A piece may also have `startsLine`, and `ended` if the file
// will not grow any more.

import { bytes, counted, number } from "./ui.js";

export const PIECE_BYTES = 2 ** 18;
/** How much a tail keeps while it follows. If it falls further behind than this, it skips to the end. */
const FOLLOWED_BYTES = 2 * PIECE_BYTES;
/** How much a tail collects while it is paused. */
const PAUSED_BYTES = 8 * PIECE_BYTES;
/** A search of a larger file covers only this much of its end. */
const SEARCHED_BYTES = 2 ** 26;
const SEARCH_PIECE_BYTES = 2 ** 20;
const SHOWN_MATCHES = { lines: 2000, characters: 2 ** 21 };

const REPLACED = "The file was rotated or truncated, so its earlier lines are not shown.";
const SKIPPED = "The file grew too fast to show every line.";

/** Text without the colours and cursor movements of a terminal. */
export const printable = (text) => text.replace(/\x1b\[[0-9;?]*[A-Za-z]/g, "");

/** Returns a piece that was read from an arbitrary offset, without the rest of a character that began before it. */
function dropCutCharacter(piece) {
  // Each of those bytes was decoded as one replacement character.
  const count = piece.offset ? piece.data.match(/^\uFFFD{0,3}/)[0].length : 0;
  return { ...piece, data: piece.data.slice(count), offset: piece.offset + count };
}

/** A position in a file, which notices if the file is replaced. */
class Cursor {
  constructor(file) {
    this.file = file;
    /** The piece that was read last. */
    this.last = null;
    /** The text just before the position. */
    this.anchor = "";
  }

  moveAfter(piece) {
    this.last = piece;
    // A replacement character would not tell how many bytes it stands for.
    [this.anchor] = (this.anchor + piece.data).slice(-200).match(/[^\uFFFD]{0,64}$/u);
  }

  /**
   * Returns the piece at the position, or null if the file is no longer the same.
   * The size does not tell that, because a rotated file may have grown again. So the anchor is read once more.
   */
  async peek(length) {
    const { anchor, last } = this;
    const start = last.nextOffset - new TextEncoder().encode(anchor).length;
    const piece = await this.file.read(start, length);
    if (piece.offset !== start || !piece.data.startsWith(anchor)) return null;
    return { ...piece, data: piece.data.slice(anchor.length), offset: last.nextOffset };
  }
}

/** The last lines of a file. */
export class Tail {
  constructor(file) {
    this.file = file;
    this.cursor = null;
    /** Consecutive pieces of the file. */
    this.pieces = [];
    /** The last answer, which has the file's size. */
    this.latest = null;
    /** Whether the file has more than the pieces, which only following will show. */
    this.isBehind = false;
    /** Whether the pieces are from before a rotation. */
    this.isReplaced = false;
    /** Why the pieces do not continue what was shown before. */
    this.remark = "";
  }

  /** Reads what was added, and returns whether there was anything. Only while `follows()` is text dropped. */
  async advance(follows) {
    if (!this.cursor) return this.jumpToEnd("");

    const hasRoom = follows() || this.countBytes() < PAUSED_BYTES;
    const piece = await this.cursor.peek(hasRoom ? PIECE_BYTES : 1024);
    if (follows() && !piece) return this.jumpToEnd(REPLACED);
    if (follows() && piece.size - piece.nextOffset > FOLLOWED_BYTES) return this.jumpToEnd(SKIPPED);

    this.latest = piece ?? this.latest;
    this.isReplaced = !piece;
    this.isBehind = !piece || (!hasRoom && piece.data !== "");
    if (this.isBehind || !piece.data) return false;

    this.pieces.push({ ...piece, startsLine: this.cursor.anchor.endsWith("\n") });
    this.cursor.moveAfter(piece);
    while (follows() && this.countBytes() > FOLLOWED_BYTES) {
      this.pieces.shift();
      this.remark = "";
    }
    return true;
  }

  async jumpToEnd(remark) {
    const piece = dropCutCharacter(await this.file.readEnd());
    Object.assign(this, { cursor: new Cursor(this.file), pieces: [piece], latest: piece, isBehind: false, isReplaced: false, remark });
    this.cursor.moveAfter(piece);
    return true;
  }

  get hasEarlier() {
    return this.pieces[0]?.offset > 0 && !this.isReplaced;
  }

  async readEarlier() {
    const [first] = this.pieces;
    const start = Math.max(0, first.offset - PIECE_BYTES);
    const piece = await this.file.read(start, first.offset - start);
    // Another call may have been faster, or the file may have been truncated.
    if (first === this.pieces[0] && piece.size >= this.cursor.last.nextOffset) this.pieces.unshift(dropCutCharacter(piece));
  }

  countBytes() {
    return this.pieces.at(-1).nextOffset - this.pieces[0].offset;
  }

  /** The text from its first whole line on. */
  get text() {
    const [first] = this.pieces;
    const text = this.pieces.map((piece) => piece.data).join("");
    const isCut = first?.offset > 0 && !first.startsLine;
    return printable(isCut ? text.slice(text.indexOf("\n") + 1) || text : text);
  }

  describe(text) {
    const lines = counted(text.replace(/\n$/, "").split("\n").length, "line");
    return `${lines}, file of ${bytes(this.latest.size)}.${this.isBehind ? " Newer lines are not shown." : ""}`;
  }
}

/** The lines of a file that contain some words, in upper or lower case. */
export class Search {
  constructor(file, words) {
    this.file = file;
    /** Has one group, for the whole match. */
    this.pattern = new RegExp(`(${words.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")})`, "i");
    this.cursor = null;
    this.latest = null;
    this.remark = "";
  }

  /** Searches the next piece, and returns whether the result may have changed. */
  async advance() {
    const next = await this.cursor?.peek(SEARCH_PIECE_BYTES);
    const piece = next ?? (await this.begin());
    this.latest = piece;
    this.cursor.moveAfter(piece);

    const lines = (this.unfinished + piece.data).split("\n");
    // A file without line breaks must not pile up.
    this.unfinished = lines.at(-1).length < SEARCH_PIECE_BYTES ? lines.pop() : "";
    const matches = lines.map(printable).filter((line) => this.pattern.test(line));
    this.lineCount += lines.length;
    this.matchCount += matches.length;

    this.matches = this.matches.concat(matches).slice(-SHOWN_MATCHES.lines);
    let characters = this.matches.reduce((sum, line) => sum + line.length, 0);
    while (characters > SHOWN_MATCHES.characters && this.matches.length > 1) characters -= this.matches.shift().length;
    return !next || next.data !== "";
  }

  /** Forgets all matches, and returns the first piece to search. */
  async begin() {
    const { size } = await this.file.read(0, 0);
    const piece = await this.file.read(Math.max(0, size - SEARCHED_BYTES), SEARCH_PIECE_BYTES);
    this.remark = this.cursor ? REPLACED : "";
    Object.assign(this, { cursor: new Cursor(this.file), start: piece.offset, unfinished: "", matches: [], matchCount: 0, lineCount: 0 });
    return piece.offset ? { ...piece, data: piece.data.slice(piece.data.indexOf("\n") + 1) } : piece;
  }

  /** The last line, if it lacks its line break and matches. */
  get unfinishedMatch() {
    const line = printable(this.unfinished);
    return this.pattern.test(line) ? line : "";
  }

  get text() {
    return this.latest ? this.matches.map((line) => `${line}\n`).join("") + this.unfinishedMatch : "";
  }

  describe() {
    const { nextOffset, size, data } = this.latest;
    const count = (lines, last) => lines + (last ? 1 : 0);
    const result = `${number(count(this.matchCount, this.unfinishedMatch))} of ${counted(count(this.lineCount, this.unfinished), "line")} match`;
    const searched = bytes(nextOffset - this.start);

    let scope = `in the whole file of ${bytes(size)}.`;
    if (this.start) scope = `in the last ${searched} of ${bytes(size)}. The rest was not searched.`;
    if (data && nextOffset < size) scope = `so far, in ${searched} of ${bytes(size)}.`;
    const cut = this.matches.length < this.matchCount ? ` The last ${number(count(this.matches.length, this.unfinishedMatch))} are shown.` : "";
    return `${result} ${scope}${cut}`;
  }
}
