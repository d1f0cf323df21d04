"""Starts, finds and ends the processes of tasks. Agents, executors, Docker and the fetcher share this.

| module | job |
| --- | --- |
| `spawn` | The agent's messages to its fork server, and the preparation of a forked process. |
| `task_process` | The process of a task's command, and its environment. |
| `user` | Switches to the user of a task. |
| `processes`, `exits` | Finds and kills processes, and waits for their exit. |
"""
