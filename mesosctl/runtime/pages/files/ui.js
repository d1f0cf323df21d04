// Shared parts of the pages: elements, requests, formatting, and views that update themselves.
// All text goes in as text nodes, because any user can name tasks and files.

import { closed } from "./account.js";

/** An element: attributes (functions are listeners), then children (nodes, texts, lists; null is left out). */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (value === null || value === undefined || value === false) continue;
    if (typeof value === "function") element.addEventListener(name, value);
    else element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat(Infinity).filter((child) => child !== null && child !== undefined));
  return element;
}

/** Children for `h` that show a server's message, with the parts between backticks as code. */
export function withCode(message) {
  // The pattern's group puts the quoted parts at the odd positions.
  return message.split(/`([^`\n]+)`/).map((part, index) => (index % 2 ? h("code", {}, part) : part));
}

/** A path with a query: an object, or a list of pairs. */
export function address(path, query = {}) {
  const parameters = new URLSearchParams(query).toString();
  return parameters ? `${path}?${parameters}` : path;
}

/** The page's data are out of date: the server cannot be asked. */
class Lost extends Error {}

/** The server does not respond. It may soon. */
class Unreachable extends Lost {}

/** The server, or a proxy in front of it, wants a login. */
export class Unauthorized extends Lost {}

/** How long to wait for a server to begin its answer. */
const READ_LIMIT_MS = 20_000;
const CHANGE_LIMIT_MS = 60_000;

async function limited(url, options, milliseconds) {
  if (closed) throw new Lost("You have logged out.");
  const controller = new AbortController();
  const timer = setTimeout(() => controller.abort(), milliseconds);
  try {
    return await fetch(url, { cache: "no-store", signal: controller.signal, ...options });
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Whether this page's own address redirects now: to the leading master, or to a proxy's login. Requests fail then, because
 * the page's policy forbids them to follow to another server.
 */
const redirected = () => limited(location.href, { redirect: "manual" }, READ_LIMIT_MS).then((answer) => answer.type === "opaqueredirect", () => false);

/** `fetch` with a time limit. Throws Lost. Reloads the page if it has moved, unless a dialog would lose its input. */
export async function reach(url, options = {}) {
  const changes = !["GET", undefined].includes(options.method) && !url.startsWith("api/v1");
  let response;
  try {
    response = await limited(url, options, changes ? CHANGE_LIMIT_MS : READ_LIMIT_MS);
  } catch (error) {
    if (error.name === "AbortError" && changes) throw new Error(`${location.host} has not responded for ${CHANGE_LIMIT_MS / 1000} s. The change may still happen: check before you repeat it.`);
    if (error.name === "AbortError" || !(await redirected())) throw new Unreachable(`${location.host} is not responding.`);
    if (!document.querySelector("dialog")) location.reload();
    throw new Lost(`${location.host} redirects to another server. Reload this page.`);
  }
  // Servers of this project never answer requests in HTML: a proxy in front of them does.
  const proxy = response.headers.get("Content-Type")?.startsWith("text/html");
  if ((proxy && response.ok) || (response.status === 401 && !url.startsWith("page/"))) throw new Unauthorized("Your session has ended. Reload this page to log in.");
  if (proxy) throw new Unreachable(`${location.host} responded with ${response.status} ${response.statusText}.`);
  return response;
}

/** The answer to a GET. Throws an Error with the server's message. */
export async function get(path, query = {}, kind = "json") {
  const url = address(path, query);
  const response = await reach(url);
  if (!response.ok) throw new Error((await response.text()).trim() || `${url}: ${response.status} ${response.statusText}`);
  return kind === "json" ? response.json() : response.text();
}

/** A call of the operator API, e.g. GET_FRAMEWORKS; gives its answer's part of that name. */
export async function call(type) {
  const headers = { "Content-Type": "application/json", Accept: "application/json" };
  const response = await reach("api/v1", { method: "POST", headers, body: JSON.stringify({ type }) });
  if (!response.ok) throw new Error(`${type}: ${response.status} ${await response.text()}`);
  return (await response.json())[type.toLowerCase()] ?? {};
}

/** A number with at most `digits` decimals, more for one that they would make 0. */
export function number(value, digits = 2) {
  const small = value && Math.abs(value) < 10 ** -digits;
  return (value ?? 0).toLocaleString("en", small ? { maximumSignificantDigits: 1 } : { maximumFractionDigits: digits });
}

/** A size given in bytes. */
export function bytes(value) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let size = value ?? 0;
  let unit = 0;
  while (size >= 1024 && unit < units.length - 1) {
    size /= 1024;
    unit += 1;
  }
  return `${number(size, size < 10 && unit ? 1 : 0)} ${units[unit]}`;
}

/** A size given in MiB, as resources are. */
export const megabytes = (value) => bytes((value ?? 0) * 1048576);

/** A count with its noun: "1 app", "2 apps". */
export const counted = (count, noun) => `${number(count)} ${noun}${count === 1 ? "" : "s"}`;

/** A duration given in seconds, in its two largest units. */
export function span(seconds) {
  const parts = [];
  let rest = Math.max(0, Math.round(seconds));
  for (const [size, name] of [[86400, "d"], [3600, "h"], [60, "min"], [1, "s"]]) {
    const count = Math.floor(rest / size);
    rest -= count * size;
    if (count) parts.push(`${count} ${name}`);
  }
  return parts.slice(0, 2).join(" ") || "0 s";
}

const since = (moment) => `${span((Date.now() - moment) / 1000).split(" ", 2).join(" ")} ago`;

/** How long ago a moment was, given in seconds since 1970. The tooltip has the moment itself. */
export function ago(seconds) {
  if (!seconds) return h("span", { class: "quiet" }, "–");
  const moment = new Date(seconds * 1000);
  return h("time", { datetime: moment.toISOString(), title: moment.toLocaleString() }, since(moment));
}

const KINDS = {
  good: ["TASK_RUNNING", "TASK_FINISHED", "active"],
  bad: ["TASK_FAILED", "TASK_LOST", "TASK_ERROR", "TASK_UNREACHABLE", "TASK_DROPPED", "TASK_GONE", "TASK_GONE_BY_OPERATOR", "disconnected", "unreachable", "unhealthy"],
};

/** A state without `TASK_`, coloured by its meaning. */
export function state(name) {
  const kind = Object.keys(KINDS).find((each) => KINDS[each].includes(name)) ?? "wait";
  return h("span", { class: `state ${kind}` }, String(name).replace("TASK_", "").toLowerCase().replaceAll("_", " "));
}

/** The fraction of a resource from which it counts as nearly full. */
const NEARLY_FULL = 0.9;

export function meter(used, total, label) {
  const bar = h("progress", { max: total || 1, value: Math.min(used, total || 0), class: total && used / total >= NEARLY_FULL ? "full" : null, "aria-label": label });
  return [bar, " "];
}

export const facts = (pairs) => h("dl", { class: "facts" }, pairs.filter(Boolean).map(([name, value]) => [h("dt", {}, name), h("dd", {}, value ?? "–")]));

export const cards = (pairs) => h("dl", { class: "cards" }, pairs.filter(Boolean).map(([name, ...value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value))));

const PAGE = 100;

/** Rows sorted by the column that `order` names, with `-` in reverse. */
function sorted(rows, columns, order) {
  const key = columns.find(([title]) => title === order.replace(/^-/, ""))?.[3];
  if (!key) return rows;
  const turn = order.startsWith("-") ? -1 : 1;
  const compare = (one, other) => (typeof one === "number" ? one - other : String(one).localeCompare(String(other), "en", { numeric: true }));
  return [...rows].sort((one, other) => turn * compare(key(one), key(other)));
}

/** The rows that `table` shows: those that match the filter, sorted (`found`), and those on the current page (`shown`). */
export function selected(app, name, columns, rows, text, firstOrder = "") {
  const filter = app.parameters.get(name) ?? "";
  const wanted = filter.toLowerCase();
  const order = app.parameters.get(`${name}-sort`) ?? firstOrder;
  const found = sorted(text && wanted ? rows.filter((row) => text(row).toLowerCase().includes(wanted)) : rows, columns, order);
  const last = Math.max(0, Math.ceil(found.length / PAGE) - 1);
  const page = Math.min(last, Number(app.parameters.get(`${name}-page`) ?? 0));
  return { filter, order, found, last, page, shown: found.slice(page * PAGE, (page + 1) * PAGE) };
}

/**
 * A table of `rows`. A column is [title, cell of a row, class, key of a row]; by one with a key the rows can be sorted.
 * With `text`, which gives the words of a row, there is a filter; more rows than a page holds are paged. Filter, order and
 * page are kept in the address, under `name`. `firstOrder` is the title of the column to sort by until the user chooses.
 */
export function table(app, name, columns, rows, { text = null, empty = "None.", firstOrder = "" } = {}) {
  const { filter, order, found, last, page, shown } = selected(app, name, columns, rows, text, firstOrder);
  const turn = (step, label) =>
    h("button", { type: "button", "data-key": `${name}${step}`, disabled: page + step < 0 || page + step > last, click: () => app.set(`${name}-page`, page + step) }, label);
  const isTyping = document.activeElement?.dataset.key === `filter-${name}`;
  const tools = h("div", { class: "tools" },
    text && (filter || isTyping || rows.length > 5) ? h("input", { type: "search", placeholder: "Filter", "aria-label": `Filter ${name}`, "data-key": `filter-${name}`, value: filter, input: (event) => app.set(name, event.target.value) }) : null,
    last ? [turn(-1, "Previous"), turn(1, "Next"), h("span", { class: "quiet" }, `${page * PAGE + 1} to ${page * PAGE + shown.length} of ${number(found.length)}`)] : null);
  const head = ([title, , kind, key]) => {
    const way = key && order.replace(/^-/, "") === title ? (order.startsWith("-") ? "descending" : "ascending") : null;
    const next = way === "ascending" ? `-${title}` : title;
    return h("th", { scope: "col", class: kind, "aria-sort": way }, key ? h("button", { type: "button", class: "sort", "data-key": `sort-${name}-${title}`, click: () => app.set(`${name}-sort`, next, name) }, title) : title);
  };
  if (!shown.length) return [tools, h("p", { class: "quiet" }, filter ? `Nothing matches “${filter}”.` : empty)];
  return [
    tools.childElementCount ? tools : null,
    h("div", { class: "scroll", tabindex: "0", role: "region", "aria-label": name },
      h("table", {},
        h("thead", {}, h("tr", {}, columns.map((column) => (column[0] ? head(column) : h("td"))))),
        h("tbody", {}, shown.map((row) => h("tr", {}, columns.map(([title, cell, kind]) => h("td", { class: kind, "data-title": typeof title === "string" ? title : null }, cell(row)))))))),
  ];
}

/** The groups of a route's match, decoded. Null if there is no match, or if a group is not valid percent-encoding. */
function matchRoute(pattern, path) {
  const match = path.match(new RegExp(`^${pattern}$`));
  try {
    return match && match.slice(1).map(decodeURIComponent);
  } catch {
    return null;
  }
}

/** Makes `nodes` the children of an element. Those that already are stay attached, and so keep their scroll position. */
function replaceChildren(parent, nodes) {
  for (const child of [...parent.childNodes]) if (!nodes.includes(child)) child.remove();
  nodes.forEach((node, index) => parent.childNodes[index] === node || parent.insertBefore(node, parent.childNodes[index] ?? null));
}

/** How long a redraw waits for the user to finish, and a changed parameter for the next keystroke. */
const HOLD_MS = 30_000;
const TYPING_MS = 250;
/** How long a redraw waits for a pressed mouse button. A menu or a list of choices swallows its release. */
const PRESS_MS = 1000;
const BUSY_SECONDS = 3;

/**
 * Shows the view that the address after `#` names, and draws it again when its data change.
 *
 * `routes` is a list of [pattern, view]. A view has `load(app, ...groups)`, which gives its data, and
 * `draw(app, data, ...groups)`, which gives nodes. It may have `seconds` between loads (0: it updates itself),
 * `busy(data)`, which says that the data are changing quickly, and `parameters` of the address that its data depend on.
 */
export class App {
  constructor(routes) {
    this.routes = routes;
    this.main = document.querySelector("main");
    this.alert = document.querySelector("#alert");
    this.round = 0;
    this.loads = 0;
    this.seconds = 3;
    /** What the window's title ends with, to tell clusters apart. */
    this.site = "";
    /** The error of the last load, or null. */
    this.failure = null;
    /** Resolves once a click is complete. It would be lost if its element were replaced between press and release. */
    this.clicked = Promise.resolve();
    this.endClick = () => {};
  }

  start() {
    addEventListener("hashchange", () => this.show());
    history.scrollRestoration = "manual";
    document.addEventListener("click", ({ target }) => target.closest?.('a[href^="#/"]') && history.replaceState({ top: scrollY }, ""), true);
    document.querySelector(".skip").addEventListener("click", (event) => { event.preventDefault(); this.main.focus(); });
    for (const kind of ["mousedown", "keydown"]) this.main.addEventListener(kind, ({ target }) => { this.choosing = target.matches("select") ? target : null; });
    this.main.addEventListener("pointerdown", () => this.beginClick());
    addEventListener("pointerup", () => setTimeout(this.endClick));
    document.addEventListener("visibilitychange", () => document.hidden || this.refresh(this.round));
    this.show();
  }

  beginClick() {
    this.clicked = new Promise((resolve) => { this.endClick = resolve; });
    setTimeout(this.endClick, PRESS_MS);
  }

  /** Whether the server cannot be asked: the last load did not reach it, or the user has logged out. */
  get lost() {
    return closed || this.failure instanceof Lost;
  }

  /** The part of the address after `?`. */
  get parameters() {
    return new URLSearchParams(location.hash.split("?")[1] ?? "");
  }

  get path() {
    return location.hash.replace(/^#/, "").split("?")[0] || "/";
  }

  /** Keep a setting of the view in the address, and draw the view with it; the table `paged` is at its first page then. */
  set(name, value, paged = name) {
    const parameters = this.parameters;
    if (value === "" || value === 0) parameters.delete(name);
    else parameters.set(name, value);
    if (!name.endsWith("-page")) for (const each of [`${paged}-page`, "from"]) parameters.delete(each);
    const text = parameters.toString();
    history.replaceState(history.state, "", `#${this.path}${text ? `?${text}` : ""}`);
    this.draw();
    if (!this.view.parameters?.includes(name)) return;
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.refresh(this.round), TYPING_MS);
  }

  show() {
    this.round += 1;
    this.leave?.();
    this.leave = null;
    this.seen = undefined;
    this.top = history.state?.top ?? 0;
    for (const link of document.querySelectorAll("header nav a")) {
      const target = link.getAttribute("href").slice(1).split("?")[0];
      const current = target === "/" ? this.path === "/" : this.path.startsWith(target);
      if (current) link.setAttribute("aria-current", "page");
      else link.removeAttribute("aria-current");
    }
    for (const [pattern, view] of this.routes) {
      const groups = matchRoute(pattern, this.path);
      if (groups) {
        this.view = view;
        this.groups = groups;
        this.main.replaceChildren(h("p", { class: "quiet" }, "Loading…"));
        this.refresh(this.round);
        return;
      }
    }
    this.view = null;
    // The answer to a load that is under way belongs to the previous view.
    this.loads += 1;
    this.complain("");
    this.main.replaceChildren(h("p", {}, "Page not found. ", h("a", { href: "#/" }, "Back to the overview")));
  }

  load() {
    return this.view.load(this, ...this.groups);
  }

  async refresh(round) {
    clearTimeout(this.timer);
    if (round !== this.round || !this.view || document.hidden || closed) return;
    const load = ++this.loads;
    try {
      const data = await this.load();
      await this.clicked;
      if (load !== this.loads) return;
      this.failure = null;
      this.complain("");
      const text = JSON.stringify(data);
      if (text === this.seen) {
        for (const time of this.main.querySelectorAll("time")) time.textContent = since(Date.parse(time.dateTime));
      } else if (this.seen === undefined || !this.held()) {
        this.seen = text;
        this.data = data;
        this.draw();
      }
    } catch (error) {
      if (load !== this.loads) return;
      this.failure = error;
      this.report(error);
      if (this.seen === undefined) this.main.replaceChildren();
    }
    const busy = this.seen !== undefined && this.view.busy?.(this.data);
    const seconds = busy ? BUSY_SECONDS : (this.view.seconds ?? this.seconds);
    if (seconds || this.seen === undefined) this.timer = setTimeout(() => this.refresh(round), (seconds || 3) * 1000);
  }

  /** Whether a redraw has to wait, for a while, because it would undo what the user does: select text, or choose from a list. */
  held() {
    const selection = getSelection();
    const selects = !selection.isCollapsed && this.main.contains(selection.anchorNode);
    if (!selects && !(this.choosing && this.choosing === document.activeElement)) this.heldSince = null;
    else this.heldSince ??= performance.now();
    return this.heldSince !== null && performance.now() - this.heldSince < HOLD_MS;
  }

  /** Put the view's nodes in place; focus, the selection in a text field, and what is folded out (`details` with a key) stay. */
  draw() {
    if (this.seen === undefined) return;
    const focused = document.activeElement?.closest?.("main [data-key], main a");
    const key = focused && (focused.dataset.key ?? focused.getAttribute("href"));
    const { selectionStart, selectionEnd, selectionDirection } = focused ?? {};
    const scrolled = [...this.main.querySelectorAll(".scroll")].map((each) => each.scrollLeft);
    const opened = new Set([...this.main.querySelectorAll("details[open]")].map((each) => each.dataset.key));
    replaceChildren(this.main, this.view.draw(this, this.data, ...this.groups).flat(Infinity).filter(Boolean));
    for (const each of this.main.querySelectorAll("details[data-key]")) each.open ||= opened.has(each.dataset.key);
    this.main.querySelectorAll(".scroll").forEach((each, index) => { each.scrollLeft = scrolled[index] ?? 0; });
    if (key && !focused.isConnected) {
      const again = [...this.main.querySelectorAll("[data-key], a")].find((each) => (each.dataset.key ?? each.getAttribute("href")) === key);
      again?.focus({ preventScroll: true });
      if (typeof selectionStart === "number") again?.setSelectionRange?.(selectionStart, selectionEnd, selectionDirection);
    }
    const title = this.main.querySelector("h2")?.textContent;
    document.title = [title, this.site === title ? "" : this.site].filter(Boolean).join(" · ");
    if (this.top !== null) scrollTo(0, this.top);
    this.top = null;
  }

  /** Show the error of a request that will be repeated. */
  report(error) {
    this.complain(error instanceof Unreachable ? `${error.message} Retrying.` : error.message);
  }

  complain(message) {
    if (this.alert.textContent !== message) this.alert.textContent = message;
    this.alert.hidden = !message;
  }
}
