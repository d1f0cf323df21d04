"""The executors that an agent brings along, on the v1 executor API.

| module | job |
| --- | --- |
| `program` | The main function; chooses the executor. |
| `command_core`, `command` | The command executor: what to do with its one task. `runtime.process` runs it. |
| `default_core`, `default` | The default executor: task groups, which the agent runs in nested containers. |
| `docker` | The executor of a task in a container of a Docker engine. |
| `task_life` | What becomes of one task and what is reported of it; for all executors. `checks` is, too. |
| `agent_link` | HTTP to the agent. |
| `fork_server`, `warm_up` | Starts executors that are already loaded. |

`command_core`, `default_core` and `task_life` decide without I/O.
"""
