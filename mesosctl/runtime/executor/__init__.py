"""The executors that an agent brings along, on the v1 executor API.

| module | job |
| --- | --- |
| `program` | The main function; chooses the executor. |
| `command_core`, `task_process` | The command executor: what to do with its one task, and the process that runs it. |
| `default_core`, `default` | The default executor: task groups, which the agent runs in nested containers. |
| `docker` | The executor of a task in a container of a Docker engine. |
| `task_life` | What becomes of one task and what is reported of it; for all executors. `checks` is, too. |
| `agent_link` | HTTP to the agent. |
| `processes`, `exits` | Finds and kills processes, and waits for their exit; the agent uses them too. |
| `fork_server`, `spawn` | Starts executors that are loaded already, and the messages of the agent to it. |

`command_core`, `default_core` and `task_life` decide without I/O.
"""
