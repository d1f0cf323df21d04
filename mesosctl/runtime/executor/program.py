"""The main function of mesos-executor, the process that an agent starts to run a task.

The agent passes all settings in environment variables, which also select the executor: the Docker executor, the default
executor for task groups, or the command executor.
"""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Mapping

from mesosctl.runtime.executor.command import CommandProgram
from mesosctl.runtime.executor.log import log
from mesosctl.runtime.process.spawn import DOCKER_SETTINGS_VARIABLE, EXECUTOR_KIND_VARIABLE


async def _run(environment: Mapping[str, str]) -> None:
    program = CommandProgram(environment)
    # Become the subreaper of the task's processes. This must not happen in the constructor. The fork server, the
    # agent's helper that forks the executors, also creates a CommandProgram when it warms up. As a subreaper, that
    # CommandProgram would mistake the running executors for orphans of its task.
    program.adopt_orphans()
    await program.run()


def main(environment: Mapping[str, str] = os.environ) -> None:
    """Run the executor that `environment` selects, until its tasks have ended.

    The variable `DOCKER_SETTINGS_VARIABLE` selects the Docker executor, and `EXECUTOR_KIND_VARIABLE` selects the
    default executor. These two executors read `os.environ` directly, so the caller must give it the same content as
    `environment`. Only the command executor uses the argument `environment`.
    """
    try:
        if DOCKER_SETTINGS_VARIABLE in environment:
            # Imported only here, because it loads the client of the Docker engine.
            from mesosctl.runtime.executor import docker

            docker.main()
        elif environment.get(EXECUTOR_KIND_VARIABLE) == "default":
            from mesosctl.runtime.executor import default

            default.main()
        else:
            asyncio.run(_run(environment))
    except KeyError as error:
        log(f"{error.args[0]} is not in the environment: only an agent can start this program")
        sys.exit(1)
