"""Runs a user's command inside a running task's container, through the operator API of the task's Mesos agent.

Mesos calls this a nested container session. One connection starts the command and carries its output, and the agent
kills the command when that connection ends. A second connection carries the command's input and the size of its
terminal.

Some agents do not support such sessions in Docker containers. `docker_session.py` is the alternative for those agents.
"""

import base64
import http.client
import json
import os
import signal
import uuid
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from typing import Any, NewType, Protocol

from mesosctl.clients.state import AppState, Instance
from mesosctl.errors import ExitCode, MesosctlError, UsageError
from mesosctl.transport.http.client import HttpClient

Json = dict[str, Any]
ContainerId = NewType("ContainerId", Json)
"""The JSON of a container's id as the agent reported it. It is only passed back to the agent."""
Size = tuple[int, int]
"""Rows and columns."""
Input = bytes | Size | None
"""One piece of input: data, `b""` for the end of the input, a new terminal size, or None for a heartbeat."""

SHELL = ("/bin/sh", "-c", "command -v bash >/dev/null && exec bash; exec /bin/sh")
"""The command that starts bash if the container has it, and otherwise sh."""
SILENCE_SECONDS = 100.0
"""How long the output may be silent before the connection counts as lost. Agents send a heartbeat every 30 seconds."""
_RECORDIO_TYPE = "application/recordio"
_JSON_TYPE = "application/json"
_AGENT_STATE_ADVICE = "mesosctl nodes shows the state of the agent"
_EXIT_CODE_BY_START_ERROR = {"No such file or directory": 127, "Permission denied": 126, "Exec format error": 126}
"""Maps each error that can occur when a program is started to the exit code that a shell would give for it."""


class SessionError(MesosctlError):
    """The command did not start, or its result is unknown."""

    exit_code = ExitCode.NOT_EXECUTED


class ContainerGoneError(SessionError):
    """The agent does not know the container, because its task has ended."""


class CannotRunError(MesosctlError):
    """The task's container has no such program, or the program is not executable. `code` is the exit code to use."""

    def __init__(self, program: str, reason: str) -> None:
        super().__init__(reason, where=program)
        self.code = _EXIT_CODE_BY_START_ERROR[reason]


def choose_instance(state: AppState, name: str | None) -> Instance:
    """Return the instance in which to run the command. Raises MesosctlError if there is none.

    `name` is a host name or a part of a task id. Without a name, a running instance is chosen. Instances with the
    current configuration are preferred, then instances that are not unhealthy, and then the oldest.
    """
    if name:
        return state.instance(name)
    running = [instance for instance in state.instances if instance.state == "TASK_RUNNING"]
    if not running:
        raise SessionError(f"{state.id} has no running instance")
    return min(
        running, key=lambda instance: (instance.outdated, instance.healthy is False, instance.since, instance.task)
    )


def choose_task(id: str, instance: Instance, container: str | None, running: Collection[str]) -> tuple[str, str]:
    """Return the id of the task in which to run the command, and the name of that task's container.

    `id` is the id of the app or pod. An app's instance has a single task, and the returned name is "".

    A pod's instance has a task for each container. The argument `container` selects a container by name, and the
    default is the first running container. `running` has the ids of the running tasks. Raises UsageError if there is
    no such container.
    """
    # The task id of a pod's container is the instance's id, a dot, and the container's name, perhaps with a suffix.
    tasks = {task.removeprefix(f"{instance.task}.").partition(".")[0]: task for task in instance.containers}
    if not tasks and container:
        raise UsageError(f"{id} is an app, and only pods have named containers", fix="leave out --container")
    if not tasks:
        return instance.task, ""

    name = container
    if not name:
        running_names = (name for name, task in tasks.items() if task in running)
        first_name = next(iter(tasks))
        name = next(running_names, first_name)
    if name not in tasks:
        raise UsageError(f"{id} has no container {name}", fix=f"choose one of: {', '.join(tasks)}")
    return tasks[name], name


class TaskAgent:
    """A client of the agent that runs a task.

    `connect` must return a new connection on every call, because the input and the output streams each need a separate
    connection.
    """

    def __init__(self, connect: Callable[[], HttpClient], host: str) -> None:
        self.connect = connect
        self.host = host

    def running_containers(self) -> dict[str, ContainerId]:
        """Return the container id of each running task, by task id. Raises MesosctlError."""
        containers = {}
        for executor, task in self._list_tasks():
            container_ids = [
                (status.get("container_status") or {}).get("container_id") for status in task.get("statuses") or ()
            ]
            # Use the container id from the newest status that has one. Older statuses can be wrong: in a pod, a task's
            # first status has the id of the executor's container, where a command might run as root. Fall back on the
            # executor's container only if no status has a container id.
            if task.get("state") in ("TASK_RUNNING", "TASK_KILLING"):
                newest = next(filter(None, reversed(container_ids)), {"value": executor["container"]})
                containers[task["id"]] = ContainerId(newest)
        return containers

    def runs_in_docker(self, id: str) -> bool:
        """Check whether the task with this id runs in Docker. Raises MesosctlError."""
        return any(
            task["id"] == id and (task.get("container") or {}).get("type") == "DOCKER" for _, task in self._list_tasks()
        )

    def _list_tasks(self) -> Iterator[tuple[Json, Json]]:
        """Yield each task in the agent's `/state` as a pair (executor, task). Raises MesosctlError."""
        with closing(self.connect()) as server:
            answer = server.get("/state")
        if answer.status != 200:
            raise self.make_error(answer.status, answer.body)

        for framework in answer.json.get("frameworks") or ():
            for executor in framework.get("executors") or ():
                for task in executor.get("tasks") or ():
                    yield executor, task

    def call(self, kind: str, **fields: object) -> Json:
        """Make a call of the agent's operator API, and return the result in its response. Raises MesosctlError."""
        with closing(self.connect()) as server:
            answer = server.request("POST", "/api/v1", _make_call(kind, **fields), headers={"Accept": _JSON_TYPE})
        if answer.status != 200:
            raise self.make_error(answer.status, answer.body)
        return dict(answer.json.get(kind.lower(), {})) if answer.body else {}

    def make_error(self, status: int, body: bytes) -> SessionError:
        """Return the error for an unsuccessful response of the agent, with advice if the cause is known."""
        message = body[:500].decode(errors="replace").strip().removeprefix("403 Forbidden.").strip()

        if status == 401:
            return SessionError("its agent does not accept this user", where=self.host, fix="use --agent-user NAME")
        # Mesos' API has no error code for an unknown container, so look at the text.
        if message.endswith("cannot be found"):
            return ContainerGoneError(message, where=self.host)
        if message.endswith("Nested containers are not supported"):
            ssh_advice = "that needs SSH: pass the inventory (-i FILE) instead of --marathon"
            return SessionError("its agent cannot run a command in a Docker task", where=self.host, fix=ssh_advice)
        if message.startswith("Remote container execution is disabled"):  # Clusterd, from 0.10.0 on
            flag_advice = "add container_exec to mesos.agent.flags.agent_subsystems, then run `mesosctl bootstrap`"
            return SessionError("its agent does not allow commands inside tasks", where=self.host, fix=flag_advice)
        if message.endswith("Failed to prepare controllers: Unknown container"):  # a fault of Clusterd
            return SessionError(
                "Clusterd cannot run a command inside a task while its isolator cgroups/mem is on",
                where=self.host,
                fix="run the app in Docker, or remove cgroups/mem from mesos.agent.flags.isolation and run "
                "`mesosctl bootstrap`",
            )
        # These statuses come from a master that forwards the request and cannot reach the agent.
        if status in (404, 502):
            return SessionError(message, fix=_AGENT_STATE_ADVICE)
        fix = (
            "an admin may enter any task; a deploy user may enter only the tasks of that user's groups"
            if status == 403
            else None
        )
        return SessionError(message or f"its agent answered with status {status}", where=self.host, fix=fix)


class AttachableSession(Protocol):
    """A command that runs in a task's container.

    The caller calls `start`, and then reads `output` to its end. Meanwhile, other threads may call `feed` to send
    input, and `interrupt` to send SIGINT. Finally the caller calls `exit_code` and `close`.
    """

    def start(self, command: Sequence[str], size: Size | None, variables: Mapping[str, str]) -> None: ...

    def output(self) -> Iterator[tuple[bool, bytes]]: ...

    def feed(self, inputs: Iterable[Input]) -> None: ...

    def interrupt(self) -> None: ...

    def close(self) -> None: ...

    def exit_code(self) -> int: ...


class TaskSession:
    """An `AttachableSession` that uses the agent's API. `parent` is the id of the task's container."""

    def __init__(self, agent: TaskAgent, parent: ContainerId) -> None:
        self._agent = agent
        self._id = {"value": f"exec-{uuid.uuid4()}", "parent": parent}
        self._server = agent.connect()
        self._input_failure = ""

    def start(self, command: Sequence[str], size: Size | None, variables: Mapping[str, str]) -> None:
        """Start the command with these environment variables. A `size` (rows, columns) gives the command a terminal.

        Raises MesosctlError.
        """
        environment = {"variables": [{"name": name, "value": value} for name, value in variables.items()]}
        info = {"shell": False, "value": command[0], "arguments": list(command), "environment": environment}
        terminal = {"container": {"type": "MESOS", "tty_info": _tty_info(size)}} if size else {}
        call = _make_call("LAUNCH_NESTED_CONTAINER_SESSION", container_id=self._id, command=info, **terminal)

        headers = {"Content-Type": _JSON_TYPE, "Accept": _RECORDIO_TYPE, "Message-Accept": _JSON_TYPE}
        self._output = self._server.open("POST", "/api/v1", json.dumps(call).encode(), headers, SILENCE_SECONDS)
        if self._output.status != 200:
            body = self._output.read()
            # The API has no field for the operating system's error, so look for it in the text of the response.
            for reason in _EXIT_CODE_BY_START_ERROR:
                if body.decode(errors="replace").rstrip().endswith(f"{reason}: {command[0]!r}"):
                    raise CannotRunError(command[0], reason)
            raise self._agent.make_error(self._output.status, body)

    def output(self) -> Iterator[tuple[bool, bytes]]:
        """Yield `(is_stderr, data)` until the command has ended. Raises SessionError if the connection is lost."""
        try:
            for record in _read_records(self._output):
                if data := record.get("data"):
                    yield data["type"] == "STDERR", base64.b64decode(data.get("data", ""))
        except OSError, http.client.HTTPException, ValueError:
            what = "the connection was lost before the command ended; it may have done part of its work"
            raise SessionError(what, where=self._agent.host, fix=_AGENT_STATE_ADVICE) from None

    def feed(self, inputs: Iterable[Input]) -> None:
        """Send the input to the command over a second connection.

        If sending fails, this method kills the command. A command that kept running would either wait for input
        forever, or take partial input to be complete.
        """

        def records() -> Iterator[bytes]:
            yield _encode_input_record(type="CONTAINER_ID", container_id=self._id)
            for item in inputs:
                yield _encode_input_record(type="PROCESS_IO", process_io=_make_process_io(item))

        headers = {"Content-Type": _RECORDIO_TYPE, "Message-Content-Type": _JSON_TYPE, "Accept": _JSON_TYPE}
        try:
            with closing(self._agent.connect()) as server:
                answer = server.open("POST", "/api/v1", records(), headers, seconds=None)
                if answer.status != 200:
                    raise self._agent.make_error(answer.status, answer.read())
        except (MesosctlError, OSError, http.client.HTTPException) as error:
            # Sending also fails if the command has exited without reading all its input. The signal then does nothing.
            self._input_failure = error.what if isinstance(error, MesosctlError) else str(error)
            self._kill(signal.SIGKILL)

    def interrupt(self) -> None:
        self._kill(signal.SIGINT)

    def exit_code(self) -> int:
        """Wait for the command to end, and return its exit code, or 128 plus the number of the signal that killed it.

        Raises MesosctlError if the result is unknown, or if the command was killed because its input could not be sent.
        """
        try:
            status = self._agent.call("WAIT_NESTED_CONTAINER", container_id=self._id).get("exit_status")
        except ContainerGoneError:
            raise SessionError("the task ended while the command was running", where=self._agent.host) from None

        # A failure to remove the nested container does no harm, because the agent also removes it when the task ends.
        with suppress(MesosctlError):
            self._agent.call("REMOVE_NESTED_CONTAINER", container_id=self._id)

        if status is None:
            raise SessionError("the command has ended, but its exit code is unknown", where=self._agent.host)
        code = os.waitstatus_to_exitcode(status)
        # A negative code is the negated number of the signal that killed the command.
        if code < 0:
            code = 128 - code
        if self._input_failure and code == 128 + signal.SIGKILL:
            what = f"the command was killed, because its input could not be sent: {self._input_failure}"
            raise SessionError(what, where=self._agent.host)
        return code

    def close(self) -> None:
        """Disconnect, which ends the command."""
        self._server.abort()
        self._server.close()

    def _kill(self, signal_number: int) -> None:
        with suppress(MesosctlError):
            self._agent.call("KILL_NESTED_CONTAINER", container_id=self._id, signal=int(signal_number))


def _make_call(kind: str, **fields: object) -> Json:
    return {"type": kind, kind.lower(): fields}


def _tty_info(size: Size) -> Json:
    rows, columns = size
    return {"window_size": {"rows": rows, "columns": columns}}


def _make_process_io(item: Input) -> Json:
    """Return the ProcessIO message that carries one piece of input."""
    if isinstance(item, bytes):
        return {"type": "DATA", "data": {"type": "STDIN", "data": base64.b64encode(item).decode()}}
    control = {"type": "TTY_INFO", "tty_info": _tty_info(item)} if item else {"type": "HEARTBEAT", "heartbeat": {}}
    return {"type": "CONTROL", "control": control}


def _encode_input_record(**fields: object) -> bytes:
    """Return an ATTACH_CONTAINER_INPUT call as a RecordIO record: its length, a line break, and its JSON."""
    message = json.dumps(_make_call("ATTACH_CONTAINER_INPUT", **fields)).encode()
    return b"%d\n%s" % (len(message), message)


def _read_records(answer: http.client.HTTPResponse) -> Iterator[Json]:
    """Yield the JSON of each RecordIO record in a response as it arrives."""
    # Do not use `readline`, which would mistake a broken connection for the end of the response.
    buffered = b""
    while piece := answer.read1(2**18):
        buffered += piece
        # A record is its length, a line break, and that many bytes of JSON. Stop at the first incomplete record.
        while b"\n" in buffered:
            start = buffered.index(b"\n") + 1
            end = start + int(buffered[:start])
            if len(buffered) < end:
                break
            yield json.loads(buffered[start:end])
            buffered = buffered[end:]
