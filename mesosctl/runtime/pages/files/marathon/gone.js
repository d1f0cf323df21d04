// The page of an app, a pod or a job that does not exist, or no longer does.

import { h } from "../ui.js";
import { Refused } from "./api.js";
import { loadEvents, timeline } from "./history.js";
import { crumbs, status } from "./parts.js";

const NOT_FOUND = 404;

/** The result of a request, or `fallback()` if Marathon does not have what was asked for. */
const unlessMissing = (request, fallback) => request.catch((error) => {
  if (error instanceof Refused && error.status === NOT_FOUND) return fallback();
  throw error;
});

const drawGone = ({ kind, id, events }) => [
  kind === "job" ? h("nav", { class: "crumbs", "aria-label": "Jobs" }, h("a", { href: "#/jobs" }, "Jobs")) : crumbs(id),
  h("div", { class: "head" }, h("div", { class: "title" }, h("h2", {}, id), status("not found"))),
  h("p", {}, `This ${kind} does not exist.`),
  events.length ? [h("h3", {}, "History"), timeline(events, () => null)] : null,
];

/**
 * Returns a view that shows nothing of `view` while its subject does not exist.
 * The route's first groups are the subject's kind and id. With `fixedKind`, the id comes first.
 */
export const orGone = (view, fixedKind = null) => ({
  ...view,
  load: (app, ...groups) => unlessMissing(view.load(app, ...groups), async () => {
    const [kind, id] = fixedKind ? [fixedKind, ...groups] : groups;
    // Marathon keeps the history of a removed app, which says who has removed it.
    return { gone: { kind, id, events: kind === "job" ? [] : await unlessMissing(loadEvents(id), () => []) } };
  }),
  busy: (data) => !data.gone && view.busy?.(data),
  draw(app, data, ...groups) {
    if (!data.gone) return view.draw(app, data, ...groups);
    // A log viewer would go on asking for its file.
    app.leave?.();
    app.leave = null;
    return drawGone(data.gone);
  },
});
