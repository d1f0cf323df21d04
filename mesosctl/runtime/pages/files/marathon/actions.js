// Actions on apps, pods, tasks, groups and deployments, each with its confirmation.

import { counted, h, number } from "../ui.js";
import { appPath, below, change, groupLink, linkTo, parent, podPath, read, WITH_ROLLBACK } from "./api.js";
import { Basis } from "./basis.js";
import { ask, show, STAY } from "./dialog.js";
import { diffFromCurrent } from "./diff.js";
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

const instancesOf = (spec) => spec.scaling?.instances ?? spec.instances;

const withInstances = (spec, instances) => ({ ...definition(spec), ...(spec.containers ? { scaling: { ...spec.scaling, instances } } : { instances }) });

/**
 * Scales an app or a pod, and says `text`. Returns STAY instead if someone else has scaled it since the user last
 * looked, or if `guard` has found a mistake. Their other changes are kept.
 */
async function setInstances(app, basis, instances, { force, text, guard }) {
  const seen = instancesOf(basis.spec);
  const hasChanged = await basis.refresh();
  const current = instancesOf(basis.spec);
  if (current !== seen && current !== instances) {
    basis.tell(`They have changed \`instances\` from ${number(seen)} to ${number(current)}. Confirm again to go from ${number(current)} to ${number(instances)}.`);
    return STAY;
  }

  // A pod can only be replaced as a whole.
  const body = basis.isPod ? withInstances(basis.spec, instances) : { id: basis.spec.id, instances };
  if (guard && !(await guard.allows(basis.isPod ? { pods: [body] } : { apps: [body], partial: true }))) return STAY;
  // The user has not agreed to replace the deployment of a newer change.
  if (await basis.put(body, { force: force && !hasChanged })) return done(app, text);
  return setInstances(app, basis, instances, { force: false, text, guard });
}

export function scale(app, spec, initial = instancesOf(spec)) {
  const basis = new Basis(spec);
  askToScale({
    title: `Scale ${spec.id}`,
    label: "Instances",
    initial,
    whole: true,
    notice: basis.notice,
    findMistake: (value) => (value < 0 ? "must be at least 0" : null),
    act: (wanted, force, guard) => setInstances(app, basis, wanted, { force, guard, text: `Scaling ${spec.id} to ${wanted}.` }),
  });
}

/**
 * Asks for a number, and calls `act(number, force, guard)`, which must let the guard check its change.
 * `findMistake(number)` says why a number is out of range.
 */
function askToScale({ title, label, initial, whole, notice, findMistake, act }) {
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
    body: [notice, box, guard.view],
    ready: () => amount !== undefined,
    act: (force) => act(amount, force, guard),
  });
  input.select();
}

export function suspend(app, spec) {
  const { id, instances } = spec;
  const basis = new Basis(spec);
  ask({
    title: `Suspend ${id}?`,
    text: `Stops its ${instances === 1 ? "instance" : `${number(instances)} instances`}. Its configuration is kept, and it can be resumed.`,
    label: "Suspend",
    body: basis.notice,
    act: (force) => setInstances(app, basis, 0, { force, text: `Suspending ${id}.` }),
  });
}

/** Offers the number of instances from before it was suspended. */
export async function resume(app, spec) {
  const { id } = spec;
  let instances = 0;
  try {
    const { versions } = await read(`${appPath(id)}/versions`);
    for (const version of versions.sort().reverse()) {
      ({ instances } = await read(`${appPath(id)}/versions/${version}`));
      if (instances) break;
    }
  } catch (error) {
    app.complain(error.message);
  }
  scale(app, spec, instances || 1);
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
      const query = { scale: smaller.checked, embed: "tasks" };
      const { tasks: found } = await change("POST", "v2/tasks/delete", { body: { ids: tasks }, query, force });
      if (!found.length) throw new Error(`${one ? "This instance has" : "These instances have"} already ended. Nothing was changed.`);

      killed();
      const ended = tasks.length - found.length;
      const what = found.length === 1 ? found[0].id : `${number(found.length)} instances of ${id}`;
      return done(app, `Killing ${what}.${ended ? ` ${counted(ended, "instance")} had already ended.` : ""}`);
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

const imageOf = (spec) => spec.container?.docker?.image;

/** Deploys an older version, `other`, of an app or a pod with the current number of instances. */
export async function applyVersion(app, { id, kind, spec }, other, words) {
  const basis = new Basis(spec);
  const review = h("div", { class: "review" });
  let wanted = withInstances(other, instancesOf(spec));

  async function showReview(differences = []) {
    // If Marathon would refuse it, the button says why.
    const verdict = await judge({ [`${kind}s`]: [wanted] }).then(verdictView, () => []);
    const then = instancesOf(other) === instancesOf(wanted) ? "" : ` That version had ${number(instancesOf(other))}.`;
    const text = `Restores the configuration of ${id} from that time. Its number of instances will stay at ${number(instancesOf(wanted))}.${then}`;
    review.replaceChildren(h("p", {}, text), ...verdict, ...differences);
  }

  async function act(force) {
    const merged = await basis.rebase(wanted);
    if (merged && (await basis.isStored(wanted))) return done(app, `${id} already has this definition.`);
    if (merged) {
      wanted = merged;
      await showReview(diffFromCurrent(basis.spec, wanted));
      return STAY;
    }

    // Someone else's newer image must not be replaced by the build that the older version ran.
    const appQuery = { partialUpdate: false, ...(imageOf(wanted) === imageOf(other) && { imageOf: other.version }) };
    if (!(await basis.put(wanted, { query: { ...(!basis.isPod && appQuery), ...WITH_ROLLBACK }, force }))) return act(false);
    app.say(`Rolling ${id} back to ${words}.`);
    location.hash = linkTo({ id, kind });
  }

  await showReview();
  ask({ title: `Roll back to the version of ${words}?`, body: [basis.notice, review], ready: () => isAccepted(review), label: "Roll back", act });
}

export function createGroup(app, group) {
  const prefix = group === "/" ? "/" : `${group}/`;
  const field = h("input", { id: "group", autocomplete: "off", spellcheck: "false", autofocus: true, value: prefix });
  show({
    title: "New group",
    label: "Create",
    size: "small",
    body: h("p", {}, h("label", { for: "group" }, "Id"), field),
    ready: () => /[^/]$/.test(field.value.trim()),
    act(force) {
      const typed = field.value.trim();
      const id = typed.startsWith("/") ? typed : prefix + typed;
      return done(app, `Created ${id}.`, change("POST", "v2/groups", { body: { id }, force }));
    },
  });
  field.setSelectionRange(prefix.length, prefix.length);
}

export function scaleGroup(app, id) {
  askToScale({
    title: `Scale all apps of ${id}`,
    label: "Factor",
    initial: 2,
    whole: false,
    findMistake: (factor) => (factor <= 0 ? "must be more than 0" : null),
    async act(factor, force, guard) {
      if (!(await guard.allows({ groups: [{ id, scaleBy: factor }] }))) return STAY;
      return done(app, `Scaling the apps of ${id} by ${factor}.`, change("PUT", `v2/groups${id}`, { body: { scaleBy: factor }, force }));
    },
  });
}

/** `members` are the ids of the apps and pods that the user has seen in the group. */
export function destroyGroup(app, id, members) {
  const known = new Set(members);
  const describe = () => (known.size ? `Stops and removes the ${known.size === 1 ? "app or pod" : `${number(known.size)} apps and pods`} in it. This cannot be undone.` : "The group is empty.");
  const text = new Text(describe());
  ask({
    title: `Destroy the group ${id}?`,
    text,
    label: "Destroy",
    kind: "danger",
    typed: id,
    async act(force) {
      const { diagnoses } = await read("v2/diagnoses");
      const added = diagnoses.map((each) => each.id).filter((each) => below(id, each) && !known.has(each));
      for (const each of added) known.add(each);
      text.data = describe();
      if (added.length) throw new Error(`Someone else has added ${added.join(", ")} to this group. Confirm again to destroy that too.`);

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
