// Agents that have lost their connection to the master. Until the master gives up on one, Marathon reports the last
// known state of its tasks, which the page must not show as current.

import { counted } from "../ui.js";
import { read } from "./api.js";

/** The answer costs a request to the master, so a burst of events does not ask for it each time. */
const KEEP_MS = 2000;
const MAX_NAMED_HOSTS = 3;

let agents = [];
let askAt = 0;

/** Asks for the disconnected agents, and returns whether the answer has changed. */
export async function loadDisconnectedAgents() {
  if (performance.now() < askAt) return false;
  const { disconnectedAgents } = await read("v2/overview", { id: "/" });
  const before = JSON.stringify(agents);
  agents = disconnectedAgents ?? [];
  // If the master has refused this user, asking again would only fill its log with failed logins.
  askAt = disconnectedAgents ? performance.now() + KEEP_MS : Infinity;
  return JSON.stringify(agents) !== before;
}

export const isAgentDisconnected = (id) => agents.some((agent) => agent.id === id);

export const isRunDisconnected = (id) => agents.some((agent) => agent.runs.includes(id));

/** How many instances of an app or a pod are on disconnected agents. */
export const countDisconnected = (id) => agents.reduce((sum, agent) => sum + (agent.instances[id] ?? 0), 0);

/** Says which agents of an app or a pod are disconnected, or without `id`, which of all. Null if none is. */
export function describeDisconnected(id = null) {
  const hosts = agents.filter((agent) => !id || agent.instances[id]).map((agent) => agent.host);
  if (!hosts.length) return null;
  if (hosts.length === 1) return `the agent on ${hosts[0]} is disconnected from the master`;
  return `${hosts.length > MAX_NAMED_HOSTS ? counted(hosts.length, "agent") : `the agents on ${hosts.join(", ")}`} are disconnected from the master`;
}
