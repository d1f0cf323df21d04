// Marathon's page: applications and pods, jobs, deployments, the queue, recent events, and this Marathon itself.

import { about } from "./about.js";
import { instance } from "./app.js";
import { apps } from "./apps.js";
import { deployments } from "./deployments.js";
import { orGone } from "./gone.js";
import { activity } from "./history.js";
import { job, jobLogs, jobs } from "./jobs.js";
import { LiveApp } from "./live.js";
import { queue } from "./queue.js";
import { connectSearch } from "./search.js";
import { tabs } from "./tabs.js";

const app = new LiveApp([
  ["/", apps],
  ["/groups/([^/]+)", apps],
  ["/(app|pod)s/([^/]+)", orGone(tabs.instances)],
  ["/(app|pod)s/([^/]+)/logs", orGone(tabs.logs)],
  ["/(app|pod)s/([^/]+)/(?:history|debug)", orGone(tabs.history)],
  ["/(app|pod)s/([^/]+)/configuration", orGone(tabs.configuration)],
  ["/apps/([^/]+)/instances/([^/]+)", orGone(instance, "app")],
  ["/jobs", jobs],
  ["/jobs/([^/]+)", orGone(job, "job")],
  ["/jobs/([^/]+)/logs", orGone(jobLogs, "job")],
  ["/deployments", deployments],
  ["/queue", queue],
  ["/activity", activity],
  ["/about", about],
]);
connectSearch(app);
app.start();
