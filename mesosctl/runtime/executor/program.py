"""The main function of mesos-executor, which chooses the executor.

All its settings are in its environment.
"""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Mapping

from mesosctl.runtime.executor.agent_link import log
from mesosctl.runtime.executor.command import CommandProgram
from mesosctl.runtime.process.spawn import DOCKER_PLACE, KIND


async def _run(environment: Mapping[str, str]) -> None:
    program = CommandProgram(environment)
    program.adopt_orphans()  # not in a warm-up, where the other children are executors
    await program.run()


def main(environment: Mapping[str, str] = os.environ) -> None:
    """Run the command of one task, then exit with status 0. `environment` is this process's own, unless it contains
    `KIND` or `DOCKER_PLACE`."""
    try:
        if DOCKER_PLACE in environment:
            from mesosctl.runtime.executor import docker  # imports the client of the engine

            docker.main()
        elif environment.get(KIND) == "default":
            from mesosctl.runtime.executor import default

            default.main()
        else:
            asyncio.run(_run(environment))
    except KeyError as error:
        log(f"{error.args[0]} is not in the environment: only an agent can start this program")
        sys.exit(1)
