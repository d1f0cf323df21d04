// Files of a master or an agent: directories, and logs that can be followed.

import { address, ago, bytes, h, number, reach, table } from "./ui.js";
import { Viewer } from "./viewer.js";

const FIRST_BYTES = 2 ** 16;
const OTHER_STREAM = { stdout: "stderr", stderr: "stdout" };

const parent = (path) => path.replace(/\/+$/, "").replace(/\/[^/]*$/, "");
const name = (path) => path.replace(/\/+$/, "").split("/").pop();

/**
 * A view of the files below `base(…groups)`, the address of `/files` on the page's server. The parameter `path` names the
 * directory or file, `root` where the way up ends, `file` that it is a file. With `task`, the view moves on to that
 * task's own sandbox, if the executor's sandbox at `path` has one.
 */
export function filesView(base, title) {
  return {
    seconds: 5,
    async load(app, ...groups) {
      const path = app.parameters.get("path") ?? "/";
      if (app.parameters.has("file")) return { path, file: true };
      const response = await request(base(...groups), "browse", { path });
      const total = response.headers.get("Content-Range")?.split("/")[1];
      const entries = await response.json();
      const own = await findTaskSandbox(base(...groups), entries, app.parameters.get("task"));
      if (own) location.replace(link(app, own, false));
      return { path, entries, total };
    },
    draw(app, data, ...groups) {
      const head = h("h2", {}, title(...groups));
      const way = crumbs(app, data);
      if (data.file) return [head, way, showFile(app, base(...groups), data.path)];
      const directory = (entry) => entry.mode.startsWith("d");
      const cut = data.total && h("p", {}, `This directory has ${number(Number(data.total))} entries. The list and its filter cover only the first ${number(data.entries.length)} by name.`);
      return [head, way, cut, table(app, "files", [
        ["Mode", (entry) => h("code", {}, entry.mode)],
        ["Owner", (entry) => `${entry.uid} ${entry.gid}`],
        ["Size", (entry) => (directory(entry) ? "" : bytes(entry.size)), "number"],
        ["Changed", (entry) => ago(entry.mtime)],
        ["Name", (entry) => h("a", { href: link(app, entry.path, !directory(entry)) }, name(entry.path), directory(entry) ? "/" : ""), "wide"],
        ["", (entry) => (directory(entry) ? "" : downloadLink(base(...groups), entry.path))],
      ], data.entries, { text: (entry) => name(entry.path), empty: "The directory is empty." })];
    },
  };
}

/** Returns the response of `/files/ACTION`. Throws an Error with a message for the user, and the `status`. */
async function request(base, action, query, headers = {}) {
  const response = await reach(address(`${base}/${action}`, query), { headers });
  if (response.ok) return response;
  const message = (await response.text()).trim() || explainStatus(response.status, query.path);
  throw Object.assign(new Error(message), { status: response.status });
}

/** Returns the path of a task's folder, given the entries of its executor's sandbox. Only a pod's tasks have one. */
async function findTaskSandbox(base, entries, task) {
  const folder = task && entries.find((entry) => name(entry.path) === "tasks");
  const sandboxes = folder ? await (await request(base, "browse", { path: folder.path })).json() : [];
  return sandboxes.find((entry) => name(entry.path) === task)?.path;
}

function explainStatus(status, path) {
  if (status === 403) return `You may not read ${name(path)}.`;
  if (status !== 404) return `Cannot read ${name(path)}: status ${status}.`;
  if (path.includes("\uFFFD")) return `The name of ${name(path)} is not valid UTF-8, so the web UI cannot open it. Rename it, or read it with mesosctl app exec.`;
  return `${name(path)} does not exist. It may have been deleted.`;
}

const fetchSize = async (base, path) => (await (await request(base, "read", { path, offset: -1 })).json()).offset;

/** A link that first checks whether the file can be read, because the page does not learn that a download has failed. */
function downloadLink(base, path) {
  const target = { href: address(`${base}/download`, { path }), download: name(path) };
  const failure = h("span", {});
  async function download(event) {
    event.preventDefault();
    failure.replaceChildren();
    try {
      await fetchSize(base, path);
      h("a", target).click();
    } catch (error) {
      failure.replaceChildren(h("span", { role: "alert" }, error.message));
    }
  }
  return h("span", { class: "download" }, h("a", { ...target, "aria-label": `Download ${name(path)}`, click: download }, "Download"), failure);
}

function link(app, path, isFile) {
  const parameters = new URLSearchParams({ path, root: app.parameters.get("root") ?? app.parameters.get("path") ?? "/" });
  if (isFile) parameters.set("file", "1");
  return `#${app.path}?${parameters}`;
}

/** The way from the root to what is shown. */
function crumbs(app, data) {
  const root = app.parameters.get("root") ?? data.path;
  const steps = [];
  for (let path = data.path; path.length > root.length && path.startsWith(root); path = parent(path)) steps.unshift(path);
  return h("p", {}, h("a", { href: link(app, root, false) }, root),
    steps.map((path, index) => [" / ", index === steps.length - 1 ? h("strong", {}, name(path)) : h("a", { href: link(app, path, false) }, name(path))]));
}

/** Returns how many bytes at the end of UTF-8 belong to a character that is not complete. */
function countUnfinishedBytes(data) {
  const end = data.subarray(-3);
  const first = end.findLastIndex((byte) => byte >> 6 !== 0b10);
  // The first byte of a character begins with a 1 for each of its bytes.
  const needed = first < 0 ? 0 : Math.clz32(~end[first] << 24);
  return end.length - first < needed ? end.length - first : 0;
}

/** Returns a piece of a file for the viewer. `/files/read` cannot serve it, because it breaks a character at each end. */
async function readPiece(base, path, start, length, size) {
  const offset = Math.min(start, size);
  const end = Math.min(offset + length, size);
  if (offset === end) return { data: "", offset, nextOffset: offset, size };

  const response = await request(base, "download", { path }, { Range: `bytes=${offset}-${end - 1}` });
  const data = new Uint8Array(await response.arrayBuffer());
  const complete = data.subarray(0, data.length - countUnfinishedBytes(data));
  return { data: new TextDecoder("utf-8", { ignoreBOM: true }).decode(complete), offset, nextOffset: offset + complete.length, size };
}

let viewer = null;

/** Returns the viewer of a file, which stays open until the user leaves the view. */
function showFile(app, base, path) {
  if (viewer) return viewer.root;

  const other = OTHER_STREAM[name(path)];
  viewer = new Viewer({ links: [other ? h("a", { href: link(app, `${parent(path)}/${other}`, true) }, other) : null, downloadLink(base, path)] });
  viewer.open({
    name: "The file",
    read: async (offset, length) => readPiece(base, path, offset, length, await fetchSize(base, path)),
    async readEnd() {
      const size = await fetchSize(base, path);
      return readPiece(base, path, Math.max(0, size - FIRST_BYTES), FIRST_BYTES, size);
    },
  });
  app.leave = () => {
    viewer.close();
    viewer = null;
  };
  return viewer.root;
}
