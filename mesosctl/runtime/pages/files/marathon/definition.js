// The definition of an app or a pod.

/** What Marathon adds to a definition when it shows an app. */
const ADDED = ["version", "versionInfo", "tasks", "tasksStaged", "tasksRunning", "tasksHealthy", "tasksUnhealthy", "deployments", "lastTaskFailure", "readinessCheckResults", "taskStats"];

/** The definition of an app, without what Marathon adds. */
export const definition = (app) => Object.fromEntries(Object.entries(app).filter(([name]) => !ADDED.includes(name)));
