// Actions on apps, pods, tasks, groups and deployments, each with its confirmation.

import { h, number } from "../ui.js";
import { appPath, change, groupLink, linkTo, parent, podPath, read, WITH_ROLLBACK } from "./api.js";
import { ask, show, STAY } from "./dialog.js";
import { definition } from "./definition.js";
import { mark } from "./fields.js";
import { createNumberInput, parseNumber } from "./inputs.js";
import { createGuard, isAccepted, judge, verdictView } from "./verdict.js";

/** Waits for the request, tells the user, and shows the result. */
async function done(app, text, request) {
  await request;
  app.say(text);
  await app.again();
}

const setInstances = (app, id, instances, force, text) => done(app, text, change("PUT", appPath(id), { body: { instances }, force }));

export const scale = (app, { id, instances }) => scaled(id, instances, {
  toChange: (wanted) => ({ apps: [{ id, instances: wanted }], partial: true }),
  act: (wanted, force) => setInstances(app, id, wanted, force, `Scaling ${id} to ${wanted}.`),
});

/** A pod can only be replaced as a whole. It is read again, so that a change since the dialog opened is not undone. */
async function readScaledPod(id, instances) {
  const pod = await read(podPath(id));
  return { ...definition(pod), scaling: { ...pod.scaling, instances } };
}

export const scalePod = (app, { id, scaling }) => scaled(id, scaling.instances, {
  toChange: async (wanted) => ({ pods: [await readScaledPod(id, wanted)] }),
  act: async (wanted, force) => done(app, `Scaling ${id} to ${wanted}.`, change("PUT", podPath(id), { body: await readScaledPod(id, wanted), force })),
});

const scaled = (id, instances, steps) => askToScale({
  title: `Scale ${id}`, label: "Instances", initial: instances, whole: true, findMistake: (value) => (value < 0 ? "must be at least 0" : null), ...steps,
});

/**
 * Asks for a number, and calls `act(number, force)`. `findMistake(number)` says why a number is out of range.
 * `toChange(number)` gives the `Change` that Marathon checks first.
 */
function askToScale({ title, label, initial, whole, findMistake, toChange, act }) {
  const guard = createGuard();
  const input = createNumberInput({ id: "amount", value: initial, autofocus: true }, whole);
  const box = h("div", { class: "field" }, h("label", { for: "amount" }, label), input);
  let amount = initial;
  input.addEventListener("input", () => {
    const parsed = parseNumber(input.value, { whole });
    const mistake = parsed.mistake ?? findMistake(parsed.value);
    amount = mistake ? undefined : parsed.value;
    mark(box, mistake ? [mistake] : []);
  });
  show({
    title,
    label: "Scale",
    size: "small",
    body: [box, guard.view],
    ready: () => amount !== undefined,
    async act(force) {
      const wanted = amount;
      return (await guard.allows(await toChange(wanted))) ? act(wanted, force) : STAY;
    },
  });
  input.select();
}

export function suspend(app, { id, instances }) {
  ask({
    title: `Suspend ${id}?`,
    text: `Stops its ${instances === 1 ? "instance" : `${number(instances)} instances`}. Its configuration is kept, and it can be resumed.`,
    label: "Suspend",
    act: (force) => setInstances(app, id, 0, force, `Suspending ${id}.`),
  });
}

/** Offers the number of instances from before it was suspended. */
export async function resume(app, { id }) {
  let instances = 0;
  try {
    const { versions } = await read(`${appPath(id)}/versions`);
    for (const version of versions.sort().reverse().slice(0, 10)) {
      ({ instances } = await read(`${appPath(id)}/versions/${version}`));
      if (instances) break;
    }
  } catch (error) {
    app.complain(error.message);
  }
  scale(app, { id, instances: instances || 1 });
}

export function restart(app, spec) {
  const { id, instances } = spec;
  const guard = createGuard();
  ask({
    title: `Restart ${id}?`,
    text: `Replaces ${number(instances)} ${instances === 1 ? "instance" : "instances"}, following the upgrade strategy.`,
    label: "Restart",
    body: guard.view,
    async act(force) {
      if (!(await guard.allows({ restarts: [id] }))) return STAY;
      return done(app, `Restarting ${id}.`, change("POST", `${appPath(id)}/restart`, { query: WITH_ROLLBACK, force }));
    },
  });
}

export const destroy = (app, { id }) => destroyed(app, id, appPath(id));
export const destroyPod = (app, { id }) => destroyed(app, id, podPath(id));

function destroyed(app, id, path) {
  ask({
    title: `Destroy ${id}?`,
    text: "Its instances are stopped and its definition and versions are removed. This cannot be undone.",
    label: "Destroy",
    kind: "danger",
    typed: id,
    async act(force) {
      await change("DELETE", path, { force });
      app.say(`Destroying ${id}.`);
      location.hash = groupLink(parent(id));
    },
  });
}

/** Kills tasks of one app, then calls `killed`. */
export function kill(app, id, tasks, killed) {
  const smaller = h("input", { type: "checkbox", id: "smaller" });
  const one = tasks.length === 1;
  const guard = createGuard();
  ask({
    title: one ? `Kill ${tasks[0]}?` : `Kill ${number(tasks.length)} instances of ${id}?`,
    text: "New instances replace the killed ones unless you scale the app down.",
    label: "Kill",
    kind: "danger",
    body: [h("p", {}, h("label", { for: "smaller", class: "check" }, smaller, one ? "Also scale down by one" : `Also scale down by ${number(tasks.length)}`)), guard.view],
    async act(force) {
      // Replacing instances has the dangers of a restart.
      if (!smaller.checked && !(await guard.allows({ restarts: [id] }))) return STAY;
      const query = smaller.checked ? { scale: true } : {};
      await change("POST", "v2/tasks/delete", { body: { ids: tasks }, query, force });
      killed();
      return done(app, one ? `Killing ${tasks[0]}.` : `Killing ${number(tasks.length)} instances of ${id}.`);
    },
  });
}

export function killPod(app, id, instance) {
  ask({
    title: `Kill ${instance}?`,
    text: "A new instance replaces it.",
    label: "Kill",
    kind: "danger",
    act: () => done(app, `Killing ${instance}.`, change("DELETE", `${podPath(id)}::instances/${instance}`)),
  });
}

const instancesOf = (spec) => spec.scaling?.instances ?? spec.instances;

/** Deploys an older version, `other`, of an app or a pod with the current number of instances. */
export async function applyVersion(app, { id, kind, spec }, other, words) {
  const wanted = { ...definition(other), ...(kind === "pod" ? { scaling: spec.scaling } : { instances: spec.instances }) };
  // If Marathon would refuse it, the button says why.
  const verdict = h("div", { class: "review" }, await judge({ [`${kind}s`]: [wanted] }).then(verdictView, () => null));
  const then = instancesOf(other) === instancesOf(spec) ? "" : ` That version had ${number(instancesOf(other))}.`;
  ask({
    title: `Roll back to the version of ${words}?`,
    text: `Restores the configuration of ${id} from that time. Its number of instances will stay at ${number(instancesOf(spec))}.${then}`,
    body: verdict,
    ready: () => isAccepted(verdict),
    label: "Roll back",
    async act(force) {
      if (kind === "pod") {
        const { scaling } = await read(podPath(id));
        await change("PUT", podPath(id), { body: { ...definition(other), scaling }, query: WITH_ROLLBACK, force });
      } else {
        const { instances } = (await read(appPath(id))).app;
        await change("PUT", appPath(id), { body: { ...definition(other), instances }, query: { partialUpdate: false, imageOf: other.version, ...WITH_ROLLBACK }, force });
      }
      app.say(`Rolling ${id} back to ${words}.`);
      location.hash = linkTo({ id, kind });
    },
  });
}

export function createGroup(app, group) {
  const field = h("input", { id: "group", autocomplete: "off", spellcheck: "false", autofocus: true, value: group === "/" ? "/" : `${group}/` });
  show({
    title: "New group",
    label: "Create",
    size: "small",
    body: h("p", {}, h("label", { for: "group" }, "Id"), field),
    ready: () => /[^/]$/.test(field.value.trim()),
    act: (force) => done(app, `Created ${field.value.trim()}.`, change("POST", "v2/groups", { body: { id: field.value.trim() }, force })),
  });
}

export function scaleGroup(app, id) {
  askToScale({
    title: `Scale all apps of ${id}`,
    label: "Factor",
    initial: 2,
    whole: false,
    findMistake: (factor) => (factor <= 0 ? "must be more than 0" : null),
    toChange: (factor) => ({ groups: [{ id, scaleBy: factor }] }),
    act: (factor, force) => done(app, `Scaling the apps of ${id} by ${factor}.`, change("PUT", `v2/groups${id}`, { body: { scaleBy: factor }, force })),
  });
}

export function destroyGroup(app, id, count) {
  ask({
    title: `Destroy the group ${id}?`,
    text: count ? `Stops and removes the ${count === 1 ? "app or pod" : `${number(count)} apps and pods`} in it. This cannot be undone.` : "The group is empty.",
    label: "Destroy",
    kind: "danger",
    typed: id,
    async act(force) {
      await change("DELETE", `v2/groups${id}`, { force });
      app.say(`Destroying ${id}.`);
      location.hash = groupLink(parent(id));
    },
  });
}

/** Rolling back deletes the apps and pods that the deployment created, so the question names them. */
export function rollBack(app, deployment) {
  const affected = [...deployment.affectedApps, ...(deployment.affectedPods ?? [])];
  const actions = deployment.steps.flatMap((step) => step.actions);
  const created = actions.filter(({ action }) => action === "StartApplication" || action === "StartPod").map((each) => each.app ?? each.pod);
  const kept = affected.filter((id) => !created.includes(id));
  const one = created.length === 1;
  ask({
    title: created.length ? `Roll back and delete ${one ? created[0] : `${number(created.length)} apps`}?` : `Roll back ${kept.length === 1 ? kept[0] : `${number(kept.length)} apps`}?`,
    body: [
      created.length ? h("p", {}, "This deployment created ", h("strong", {}, created.join(", ")), `. Rolling it back deletes ${one ? "it" : "them"} and stops all ${one ? "its" : "their"} instances.`) : null,
      kept.length ? h("p", {}, h("strong", {}, kept.join(", ")), `${kept.length === 1 ? " gets" : " get"} back the last configuration that worked.`) : null,
    ],
    label: created.length ? "Roll back and delete" : "Roll back",
    kind: created.length ? "danger" : "primary",
    act: () => done(app, `Rolling back ${affected.join(", ")}.`, change("DELETE", `v2/deployments/${deployment.id}`, { query: { stableSeconds: 0 } })),
  });
}

export function stop(app, deployment) {
  ask({
    title: "Stop this deployment?",
    text: "The new configuration stays, and will not be rolled back. Old instances keep running unless new ones already work.",
    label: "Stop",
    kind: "danger",
    act: () => done(app, "Deployment stopped.", change("DELETE", `v2/deployments/${deployment.id}`, { force: true })),
  });
}

export const resetDelay = (app, id) => done(app, `Starting ${id} now.`, change("DELETE", `v2/queue${id}/delay`)).catch((error) => app.complain(error.message));
