"""The fetcher, which downloads the URIs of a task's command into the task's sandbox before the command runs.

The agent describes the work with the structs in `plan`, and `program` carries it out in a separate process, as the
task's user. `download` gets a file, `archives` unpacks it, and `tree` makes sure that neither writes outside the
sandbox. The cache that lets several tasks share a download belongs to the agent (`mesosctl.runtime.agent.fetching`).
"""
