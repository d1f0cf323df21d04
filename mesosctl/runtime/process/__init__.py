"""Starts, finds and kills the processes of tasks. The agent, the executors, the Docker code and the fetcher all use it.

| module | job |
| --- | --- |
| `spawn` | The agent's messages to its fork server, and the setup of a container's first process. |
| `task_process` | Runs a task's command, and builds its environment. |
| `user` | Switches to the user of a task. |
| `processes` | Finds, measures and kills processes. |
| `stop_order` | Sends SIGTERM to a task's processes, parents first. |
| `exits` | Waits for a process to exit. |
| `control_groups` | Reads control groups, and converts `cpus` to a CPU weight. |
"""
