// Marathon's API, and the page's own addresses.

import { address, reach } from "../ui.js";

const BASE = "..";
const LOCKED = 409;
/** Keeps the old instances until the new ones work, as `mesosctl app apply` does. */
export const STARTUP_CHECK = { stableSeconds: 5 };

/** Marathon refuses the request. */
export class Refused extends Error {
  constructor(status, answer) {
    super(answer.message ?? `Marathon responded with status ${status}.`);
    this.status = status;
    /** The errors of a definition: `{path, errors}` each. */
    this.details = Array.isArray(answer.details) ? answer.details : [];
    /** The deployments in progress. The change may be forced. */
    this.deployments = status === LOCKED ? (answer.deployments ?? []).map((each) => each.id) : [];
  }
}

/** Whether the last answer came through a Marathon that does not lead: its events are elsewhere. */
export let throughAnother = false;

async function ask(method, path, query, body) {
  const options = { method, headers: { Accept: "application/json" } };
  if (body !== undefined) {
    options.body = JSON.stringify(body);
    options.headers["Content-Type"] = "application/json";
  }
  const response = await reach(address(`${BASE}/${path}`, query), options);
  throughAnother = response.headers.has("X-Marathon-Via");
  const text = await response.text();
  let answer = {};
  try {
    answer = text ? JSON.parse(text) : {};
  } catch {
    answer = { message: `${path}: ${response.status} ${text.slice(0, 300)}` };
  }
  if (!response.ok) throw new Refused(response.status, answer);
  return answer;
}

/** The answer to a GET. Throws Refused, or the Error of `reach`. */
export const read = (path, query = []) => ask("GET", path, query);

/** The answer to a change; `force` replaces deployments in progress. Throws as `read` does. */
export function change(method, path, { query = {}, body, force = false } = {}) {
  const mayReplaceInstances = method !== "DELETE" && /^v2\/(apps|pods|groups)\//.test(path);
  return ask(method, path, { ...query, ...(mayReplaceInstances && STARTUP_CHECK), ...(force && { force }) }, body);
}

/**
 * The query that makes Marathon roll a change back if its new instances fail.
 * A URL that the labels make unservable is no failure, because the review of the change has shown it.
 */
export const WITH_ROLLBACK = { rollback: true, allowUnserved: true };

export const appPath = (id) => `v2/apps${id}`;
export const podPath = (id) => `v2/pods${id}`;
export const versionsPath = ({ id, kind }) => (kind === "pod" ? `${podPath(id)}::versions` : `${appPath(id)}/versions`);

/** The page's own addresses. */
export const to = (...parts) => `#/${parts.map(encodeURIComponent).join("/")}`;

export const groupLink = (id) => (id === "/" ? "#/" : to("groups", id));

/** The id of the group that an app or group is in. */
export const parent = (id) => id.slice(0, id.lastIndexOf("/")) || "/";

export const name = (id) => id.slice(id.lastIndexOf("/") + 1);

/** Whether an id is below a group's. */
export const below = (group, id) => id !== group && id.startsWith(group === "/" ? "/" : `${group}/`);

/** The address of an app or a pod, or of one of its tabs. `subject` has `id` and `kind`, like a diagnosis. */
export const linkTo = ({ id, kind }, tab = "", query = {}) => address(to(`${kind}s`, id, ...(tab ? [tab] : [])), query);

/** The commonest of the API's keys in words. */
export function plain(message) {
  const words = {
    "error.path.missing": "is missing",
    "error.max": "is too large",
    "error.unknown.enum.literal": "is not one of the allowed values",
    "error.expected.jsnumber": "must be a number",
    "error.expected.jsstring": "must be a string",
    "error.expected.jsboolean": "must be true or false",
    "error.expected.jsarray": "must be a list",
    "error.expected.jsobject": "must be an object",
  };
  return words[message] ?? message;
}
