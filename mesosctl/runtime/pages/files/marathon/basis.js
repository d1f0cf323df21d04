// Keeps a dialog from overwriting what someone else has changed since it was opened.

import { h, withCode } from "../ui.js";
import { appPath, change, podPath, read, Refused } from "./api.js";
import { definition } from "./definition.js";
import { merge } from "./merge.js";
import { moment } from "./parts.js";

const NOT_FOUND = 404;
const OUTDATED = 412;

/** The version of an app or a pod that a dialog's change is based on. The dialog must show `notice`. */
export class Basis {
  /** `spec` is the app or pod as the user has seen it. */
  constructor(spec) {
    this.spec = spec;
    this.isPod = "containers" in spec;
    this.path = (this.isPod ? podPath : appPath)(spec.id);
    /** It stays once it is shown, so that no error can hide it. */
    this.notice = h("section", { class: "card wait", role: "status", hidden: true });
    this.conflicts = new Set();
  }

  /** Moves on to the current version, and returns whether that is another one. */
  async refresh() {
    const answer = await read(this.path).catch((error) => {
      if (error.status !== NOT_FOUND) throw error;
      throw new Error(`Someone else has destroyed ${this.spec.id}, so nothing was changed. To get it back, create it again. An open editor still has its JSON.`);
    });
    const seen = this.spec;
    this.spec = answer.app ?? answer;
    return this.spec.version !== seen.version;
  }

  /** Whether Marathon has the definition `wanted` already, as after a save whose answer was lost. */
  async isStored(wanted) {
    const { consequences } = await change("POST", "v2/verdict", { body: { [this.isPod ? "pods" : "apps"]: [wanted], force: true } });
    return consequences.length > 0 && consequences.every(({ action }) => action === "none");
  }

  /** If someone else has changed the app or pod, tells the user, and returns `wanted` with their change. Otherwise returns null. */
  async rebase(wanted) {
    const base = definition(this.spec);
    if (!(await this.refresh())) return null;

    const { merged, conflicts } = merge(base, wanted, definition(this.spec));
    for (const path of conflicts) this.conflicts.add(`\`${path}\``);
    this.tell(this.conflicts.size ? `You have both changed ${[...this.conflicts].join(", ")}. Your change replaces theirs there, and the rest of theirs is kept.` : "Their change does not conflict with yours, and is kept.");
    return merged;
  }

  /** Shows the notice of someone else's change, with `details`. */
  tell(details) {
    this.notice.replaceChildren(h("h3", {}, `Someone else changed ${this.spec.id} at ${moment(this.spec.version)}`), h("p", {}, withCode(details)));
    this.notice.hidden = false;
    this.notice.scrollIntoView({ block: "nearest" });
  }

  /** Sends a change, and returns whether it was made. It is not if there is a newer version. Throws other refusals. */
  async put(body, { query = {}, force }) {
    try {
      await change("PUT", this.path, { body, query: { ...query, basedOn: this.spec.version }, force });
      return true;
    } catch (error) {
      if (error instanceof Refused && error.status === OUTDATED) return false;
      throw error;
    }
  }
}
