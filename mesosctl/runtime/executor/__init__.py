"""The agent's built-in executors: the processes that run tasks and report their status, using the v1 executor API.

| module | job |
| --- | --- |
| `program` | The main function, which chooses the executor. |
| `command_core`, `command` | The command executor, which runs one task as a process (see `runtime.process`). |
| `default_core`, `default` | The default executor, which has the agent run task groups in nested containers. |
| `docker` | The Docker executor, which runs one task in a Docker container. |
| `task_life` | The states of one task, and its status updates. All executors use it. |
| `checks` | Health checks and other checks of a task. All executors use them. |
| `agent_link` | The HTTP connection to the agent. |
| `fork_server`, `warm_up` | A preloaded process that starts executors quickly by forking. |

`command_core`, `default_core` and `task_life` make the decisions, and do no I/O.
"""
