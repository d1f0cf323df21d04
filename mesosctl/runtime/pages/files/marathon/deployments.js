// Deployments in progress: new and old instances, what they wait for, and buttons to roll back or stop them.

import { ago, counted, h, number, withCode } from "../ui.js";
import { rollBack, stop } from "./actions.js";
import { linkTo, read, to } from "./api.js";
import { mayChange } from "./login.js";
import { button, seconds, sentence, status } from "./parts.js";

const ACTIONS = {
  StartApplication: "start", StopApplication: "stop", ScaleApplication: "scale", RestartApplication: "restart",
  StartPod: "start", StopPod: "stop", ScalePod: "scale", RestartPod: "restart",
};

/** Instances shown as a square each, and apps of one deployment shown with their progress. */
const MAX_SQUARES = 40;
const MAX_APPS = 10;

const affected = (deployment) => [...deployment.affectedApps, ...(deployment.affectedPods ?? [])];

/** A square for each instance, or for each share of many. `counts` are by class. */
function squares(counts) {
  const scale = Math.min(1, MAX_SQUARES / Object.values(counts).reduce((sum, count) => sum + Math.max(0, count), 0));
  return h("span", { class: "squares", "aria-hidden": "true" }, Object.entries(counts).map(([kind, count]) => Array.from({ length: Math.ceil(count * scale) }, () => h("span", { class: kind }))));
}

/** The new and the old instances of an app that is being deployed. */
export function progress({ instances, deploying, failing, unhealthy }) {
  const sick = Math.min(unhealthy?.instances ?? 0, deploying.new - deploying.ready);
  const crashing = Math.min(Math.max(failing?.current ? failing.instances : 0, sick), instances.desired);
  const ready = Math.min(deploying.ready, instances.desired - crashing);
  const staged = Math.max(0, deploying.new - ready - crashing);
  const line = (title, counts, words) => [h("dt", {}, title), h("dd", {}, squares(counts), words)];
  return h("dl", { class: "rollout" },
    line(deploying.old ? "New" : "Instances", { healthy: ready, staged, failing: crashing, missing: instances.desired - ready - staged - crashing },
      `${number(ready)} of ${number(instances.desired)} ${instances.healthy === null ? "running" : "healthy"}`),
    deploying.old ? line("Old", { old: deploying.oldHealthy, unhealthy: deploying.old - deploying.oldHealthy }, `${number(deploying.oldHealthy)} still serving`) : null);
}

/** Roll back and Stop, if the login may change all that the deployment does. A rollback that deletes is never urged. */
export function deploymentTools(app, deployment, stuck) {
  if (!affected(deployment).every(mayChange)) return null;
  const [first] = affected(deployment);
  const creates = deployment.steps.some(({ actions }) => actions.some(({ action }) => action.startsWith("Start")));
  return h("div", { class: "tools" },
    button("Roll back", `back-${deployment.id}`, () => rollBack(app, deployment), { kind: stuck && !creates ? "primary" : null, description: `Roll back the deployment of ${first}` }),
    button("Stop", `stop-${deployment.id}`, () => stop(app, deployment), { description: `Stop the deployment of ${first}` }));
}

function step(deployment, { actions }, index) {
  const now = index + 1 === deployment.currentStep;
  const state = index + 1 < deployment.currentStep ? "done" : now ? "now" : "later";
  return h("li", { class: state, "aria-current": now ? "step" : null }, actions.map((action) => {
    const id = action.app ?? action.pod;
    return h("div", {}, `${ACTIONS[action.action] ?? action.action} `, action.action.startsWith("Stop") ? id : h("a", { href: to(action.pod ? "pods" : "apps", id) }, id));
  }), h("span", { class: "quiet" }, { done: "done", now: "in progress", later: "" }[state]));
}

function card(app, { apps, stuck, ...deployment }) {
  const ids = affected(deployment);
  const only = ids.length === 1 ? apps[0] : null;
  return h("section", { class: `card ${stuck ? "bad" : "busy"}` },
    h("div", { class: "head" },
      h("h3", {}, only ? h("a", { href: linkTo(only) }, only.id) : ids.length > MAX_APPS ? counted(ids.length, "app") : ids.join(", "), " ", status(stuck ? "stuck" : "deploying")),
      deploymentTools(app, deployment, stuck)),
    apps.slice(0, MAX_APPS).map((each) => [h("p", {}, only ? null : [h("a", { href: linkTo(each) }, each.id), ": "], withCode(sentence(each.deploying.reason))), progress(each)]),
    apps.length > MAX_APPS ? h("p", { class: "quiet" }, `Showing ${MAX_APPS} of the ${number(apps.length)} apps and pods in progress.`) : null,
    h("details", { "data-key": `steps-${deployment.id}`, open: !apps.length },
      h("summary", { class: "quiet" }, `Step ${number(deployment.currentStep)} of ${number(deployment.totalSteps)}, started `, ago(seconds(deployment.version))),
      h("ol", { class: "steps" }, deployment.steps.map((one, index) => step(deployment, one, index))),
      h("p", { class: "quiet" }, `Deployment ${deployment.id}`)));
}

const stuckFirst = (isStuck) => (one, other) => isStuck(other) - isStuck(one);

export const deployments = {
  async load() {
    const [all, { diagnoses }] = await Promise.all([read("v2/deployments"), read("v2/diagnoses")]);
    const active = diagnoses.filter((each) => each.deploying && each.deploying.waitsFor !== "other-apps").sort(stuckFirst((each) => each.deploying.stuck));
    return all.map((deployment) => {
      const apps = active.filter((each) => each.deploying.id === deployment.id);
      return { ...deployment, apps, stuck: apps.some((each) => each.deploying.stuck) };
    }).sort(stuckFirst((each) => each.stuck));
  },
  busy: (all) => all.length > 0,
  draw(app, all) {
    const one = all.filter((each) => each.id === app.parameters.get("id"));
    return [
      h("h2", {}, "Deployments"),
      one.length && all.length > 1 ? h("p", {}, h("a", { href: "#/deployments" }, `Show all ${number(all.length)} deployments`)) : null,
      all.length ? (one.length ? one : all).map((each) => card(app, each)) : h("p", { class: "empty" }, "No deployment is in progress."),
    ];
  },
};
