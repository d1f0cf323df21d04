// Keeps the page up to date by Marathon's events. Without events (from a Marathon that does not lead, through a proxy that
// refuses the event stream, after a lost connection) it asks every few seconds.

import { App, h } from "../ui.js";
import { read, throughAnother } from "./api.js";
import { loadLogin } from "./login.js";
import { loadHostsLink } from "./menu.js";
import { describeDisconnected, loadDisconnectedAgents } from "./outages.js";
import { sentence } from "./parts.js";

const EVENTS = [
  "app_terminated_event", "deployment_failed", "deployment_info", "deployment_step_success", "deployment_success",
  "group_change_success", "health_status_changed_event", "instance_changed_event", "instance_health_changed_event",
  "status_update_event", "unknown_instance_terminated_event",
  "scheduler_disconnected_event", "scheduler_registered_event", "scheduler_reregistered_event",
];
const SOURCE = `../v2/events?${new URLSearchParams([["plan-format", "light"], ...EVENTS.map((kind) => ["event_type", kind])])}`;

const LIVE = "Live";
const SECONDS = { events: 10, asking: 3 };
const GATHER_MS = 250;
const SAID_MS = 8000;
/** How long to wait before the event stream is asked for again: twice as long after each failure. */
const RETRY_MS = { first: 3000, last: 60_000 };
/** A stream that was open for this long has worked. */
const WORKED_MS = 10_000;

export class LiveApp extends App {
  constructor(routes) {
    super(routes);
    this.link = document.querySelector("#link");
    this.masterless = document.querySelector("#masterless");
    this.disconnected = document.querySelector("#disconnected");
    this.said = document.querySelector("#said");
    this.site = `Marathon ${location.hostname}`;
    document.querySelector("h1 a").append(" ", h("small", { class: "quiet" }, location.hostname));
    this.took = 0;
    this.wait = 0;
    this.retryAt = 0;
  }

  start() {
    document.addEventListener("visibilitychange", () => document.hidden && this.hangUp());
    super.start();
  }

  /** Every view needs the login's rights, and warns of outages. No app has the id `/`, so its diagnoses are a short answer. */
  async load() {
    const [data, { masterConnected }, haveAgentsChanged] = await Promise.all([super.load(), read("v2/diagnoses", { id: "/" }), this.loadAgents(), loadLogin(), loadHostsLink()]);
    this.masterless.hidden = masterConnected;
    // A view may have used the former list of agents while it loaded.
    return haveAgentsChanged ? super.load() : data;
  }

  /** Warns of disconnected agents, and returns whether they have changed. */
  async loadAgents() {
    if (!(await loadDisconnectedAgents())) return false;
    const outage = describeDisconnected();
    this.disconnected.textContent = outage ? `${sentence(outage)}. The tasks there may still run, but their state is unknown.` : "";
    this.disconnected.hidden = !outage;
    // The view must be drawn again, even if its own data are the same.
    this.seen &&= null;
    return true;
  }

  async refresh(round) {
    const began = performance.now();
    await super.refresh(round);
    this.took = performance.now() - began;
    if (document.hidden) return;
    if (this.lost) {
      this.hangUp();
      this.tell("lost down", "Not connected");
      return;
    }
    if (!throughAnother) this.listen();
    if (throughAnother) this.tell("live", "Live (via the leader)");
    else if (!this.source) this.tell("asking", `Updating every ${SECONDS.asking} s`);
  }

  /** Load again after the user changed something. */
  async again() {
    await this.refresh(this.round);
  }

  /** Tell the user what was done. */
  say(text) {
    this.said.textContent = text;
    this.said.hidden = false;
    clearTimeout(this.silence);
    this.silence = setTimeout(() => { this.said.hidden = true; }, SAID_MS);
  }

  listen() {
    if (this.source || performance.now() < this.retryAt) return;
    let opened = Infinity;
    this.source = new EventSource(SOURCE);
    this.source.onopen = () => {
      opened = performance.now();
      this.seconds = SECONDS.events;
      this.tell("live", LIVE);
    };
    this.source.onerror = () => {
      const now = performance.now();
      this.wait = now - opened > WORKED_MS ? 0 : Math.min(2 * this.wait || RETRY_MS.first, RETRY_MS.last);
      this.retryAt = now + this.wait;
      this.hangUp();
      this.changed();
    };
    for (const kind of EVENTS) this.source.addEventListener(kind, () => this.changed());
  }

  hangUp() {
    this.source?.close();
    this.source = null;
    this.seconds = SECONDS.asking;
    if (this.link.textContent === LIVE) this.tell("lost", "Connecting…");
  }

  /** Load after an event: once for events that come together, and never faster than the answers come. */
  changed() {
    this.stale = true;
    if (this.gathering) return;
    this.gathering = true;
    setTimeout(async () => {
      this.stale = false;
      await this.refresh(this.round);
      this.gathering = false;
      if (this.stale) this.changed();
    }, Math.max(GATHER_MS, 3 * this.took));
  }

  tell(kind, text) {
    if (this.link.textContent === text) return;
    this.link.className = `link ${kind}`;
    this.link.textContent = text;
  }
}
