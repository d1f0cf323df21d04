"""A small but complete Mesos framework that runs each given shell command once on the cluster. Read it, or try it:

    python -m mesosctl.runtime.framework.example zk://zk1:2181/mesos 'echo hello' 'sleep 5' true

On a secured cluster, first set the variables that `mesosctl framework credentials` prints.

A command that fails is tried again, up to three times in all. Tasks keep running when a master fails or this program
loses its connection. The exit status is 0 if all commands have succeeded, and 1 otherwise.
"""

from __future__ import annotations

import argparse
import asyncio
import getpass
import logging
import os
import ssl
import sys
from collections.abc import Sequence
from dataclasses import dataclass

from mesosctl.runtime.framework.errors import FrameworkError
from mesosctl.runtime.framework.scheduler import Scheduler
from mesosctl.runtime.protocol.basics import AgentID, Credential, TaskID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Resource, Value
from mesosctl.runtime.protocol.scheduler import Event
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskState, TaskStatus
from mesosctl.shared import client_tls

ATTEMPTS = 3
NEEDS = {"cpus": 0.1, "mem": 32.0}
"""The resources that each task needs."""
ENDED_BADLY = {
    TaskState.TASK_FAILED,
    TaskState.TASK_KILLED,
    TaskState.TASK_ERROR,
    TaskState.TASK_LOST,
    TaskState.TASK_DROPPED,
    TaskState.TASK_GONE,
    TaskState.TASK_GONE_BY_OPERATOR,
    TaskState.TASK_UNKNOWN,
}


@dataclass
class Job:
    """One command to run, and the state of its current attempt."""

    command: str
    number: int
    attempt: int = 1
    agent_id: AgentID | None = None
    """The agent on which the task was launched, or None while the job waits for an offer."""
    state: TaskState | None = None

    @property
    def task_id(self) -> TaskID:
        return TaskID(f"command-{self.number}.{self.attempt}")

    @property
    def done(self) -> bool:
        """Whether the command has succeeded, or has failed in its last attempt."""
        return self.state is TaskState.TASK_FINISHED or (self.state in ENDED_BADLY and self.attempt == ATTEMPTS)


class Commands:
    """The framework's logic: launches the commands on offers, and tracks the status updates of their tasks."""

    def __init__(self, scheduler: Scheduler, commands: Sequence[str]) -> None:
        self._scheduler = scheduler
        self._jobs = [Job(command, number) for number, command in enumerate(commands, 1)]

    async def run(self) -> bool:
        """Handle events until all jobs are done, and return whether every command succeeded."""
        async for event in self._scheduler:
            match event:
                case Event.Subscribed():
                    # A launch may have been lost together with the previous connection. So ask the master for the state
                    # of all launched tasks.
                    launched = [job for job in self._jobs if job.agent_id and not job.done]
                    await self._scheduler.reconcile((job.task_id, job.agent_id) for job in launched)
                case Event.Offers(offers=offers):
                    for offer in offers:
                        await self._use_offer(offer)
                case Event.Update(status=status):
                    await self._handle_status(status)
            if all(job.done for job in self._jobs):
                # Removing the framework also ends this loop.
                await self._scheduler.teardown()
        return all(job.state is TaskState.TASK_FINISHED for job in self._jobs)

    async def _use_offer(self, offer: Offer) -> None:
        """Launch as many waiting commands as fit into an offer, or decline the offer if no command fits."""
        available = {name: _sum_resource(offer, name) for name in NEEDS}
        tasks = []
        for job in self._jobs:
            if job.agent_id is None and all(available[name] >= needed for name, needed in NEEDS.items()):
                available = {name: available[name] - needed for name, needed in NEEDS.items()}
                job.agent_id = offer.agent_id
                tasks.append(_make_task(job, offer.agent_id))

        if tasks:
            await self._scheduler.accept([offer], tasks)
        else:
            await self._scheduler.decline([offer])

    async def _handle_status(self, status: TaskStatus) -> None:
        """Record and print the new state of a task. If the task failed and its job has attempts left, retry the job."""
        job = next((job for job in self._jobs if job.task_id == status.task_id), None)
        if job is None or job.done:
            return

        job.state = status.state
        _print_line(f"{job.command!r} (attempt {job.attempt}): {status.state.value} {status.message or ''}".rstrip())
        if status.state in ENDED_BADLY and job.attempt < ATTEMPTS:
            job.attempt += 1
            job.agent_id = None
            job.state = None
            # Ask the master for offers again, including the resources that were declined.
            await self._scheduler.revive()


def _sum_resource(offer: Offer, name: str) -> float:
    return sum(resource.scalar.value for resource in offer.resources if resource.name == name and resource.scalar)


def _make_task(job: Job, agent_id: AgentID) -> TaskInfo:
    return TaskInfo(
        name=job.command,
        task_id=job.task_id,
        agent_id=agent_id,
        resources=tuple(
            Resource(name=name, type=Value.Type.SCALAR, scalar=Value.Scalar(value)) for name, value in NEEDS.items()
        ),
        command=CommandInfo(value=job.command),
    )


def _print_line(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


async def run(
    master: str,
    commands: Sequence[str],
    *,
    user: str | None = None,
    role: str | None = None,
    credential: Credential | None = None,
    tls: ssl.SSLContext | None = None,
) -> bool:
    """Register a framework with `master`, run the commands, and return whether all of them succeeded."""
    info = FrameworkInfo(
        user=user or getpass.getuser(), name="example", role=role, failover_timeout=60.0, checkpoint=True
    )
    async with Scheduler(master, info, credential=credential, tls=tls) as scheduler:
        return await Commands(scheduler, commands).run()


def main() -> None:
    parser = argparse.ArgumentParser(description="Run commands on a Mesos cluster.")
    parser.add_argument("master", help="host:port, zk://host:port,…/path or file:///path")
    parser.add_argument("command", nargs="+", help="shell command to run on an agent")
    for option, variable, meaning in (
        ("--user", "MESOS_USER", "the account on the agents that runs the commands, if not your own"),
        ("--principal", "MESOS_PRINCIPAL", "log in with this name and the secret in $MESOS_SECRET"),
        ("--ca", "MESOS_CA_FILE", "the file with the CA certificate of a secured cluster"),
    ):
        parser.add_argument(option, default=os.environ.get(variable), help=f"{meaning}; default: ${variable}")
    arguments = parser.parse_args()
    logging.basicConfig(level=logging.WARNING, format="%(message)s")

    try:
        credential, tls = _read_credential(arguments.principal), _load_tls_context(arguments.ca)
        role = os.environ.get("MESOS_ROLE") or None
        work = run(arguments.master, arguments.command, user=arguments.user, role=role, credential=credential, tls=tls)
        all_succeeded = asyncio.run(work)
    except (FrameworkError, ValueError, OSError) as error:
        sys.exit(f"example: {error}")
    sys.exit(0 if all_succeeded else 1)


def _read_credential(principal: str | None) -> Credential | None:
    """Return the credential of `principal`, or None if there is no principal.

    The secret comes from the environment, because every user of a machine can see a program's arguments.
    """
    if not principal:
        return None
    if not os.environ.get("MESOS_SECRET"):
        raise ValueError(f"set MESOS_SECRET to the secret of {principal}")
    return Credential(principal=principal, secret=os.environ["MESOS_SECRET"])


def _load_tls_context(ca_file: str | None) -> ssl.SSLContext | None:
    if not ca_file:
        return None
    try:
        return client_tls.create_context(ca_file=ca_file)
    except OSError as error:
        raise ValueError(f"cannot read the authority {ca_file}: {error.strerror}") from None


if __name__ == "__main__":
    main()
