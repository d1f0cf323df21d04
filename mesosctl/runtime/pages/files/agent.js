// The agent's own page: its tasks, their sandboxes, and its log.

import { agentFacts, agentTasks } from "./executors.js";
import { checkLogin } from "./login.js";
import { filesView } from "./sandbox.js";
import { ago, App, get, h, withCode } from "./ui.js";
import { MESOSCTL_VERSION } from "./version.js";

const NO_MASTER = "This agent has no connection to a master, so it gets no new tasks. `mesosctl doctor` says why.";

const sandbox = (directory) => `#/files?${new URLSearchParams({ path: directory })}`;

const overview = {
  load: () => get("state"),
  draw: (app, agent) => [
    agent.master_hostname ? null : h("p", { class: "error outage", role: "alert" }, withCode(NO_MASTER)),
    h("h2", {}, agent.hostname),
    agentFacts(agent, [
      ["Master", agent.master_hostname || "not registered"],
      ["Started", ago(agent.start_time)],
      ["mesosctl version", MESOSCTL_VERSION],
    ]),
    agentTasks(app, agent, sandbox, null),
  ],
};

const app = new App([
  ["/", overview],
  ["/files", filesView(() => "files", () => "Sandbox")],
  ["/log", filesView(() => "files", () => "Agent log")],
]);
if (await checkLogin(app)) app.start();
