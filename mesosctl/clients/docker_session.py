"""Runs a command inside a task's Docker container by using the Docker engine directly.

This is the fallback for tasks whose Mesos agent cannot run such a command itself.

mesosctl logs in to the host over SSH and runs `docker system dial-stdio` as root, which connects standard input and
output to the engine's HTTP API. `docker exec` is not used, because it would need a terminal on the host, and on a
terminal sudo's prompts would mix with the command's output.

There are two SSH connections. `_pipe` carries the command's input and output, and `_control` carries all other
requests.
"""

import json
import shlex
import struct
import threading
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress

from mesosctl.clients.task_session import CannotRunError, Input, Json, SessionError, Size
from mesosctl.errors import MesosctlError
from mesosctl.model import Host
from mesosctl.support.polling import wait_until
lazy from mesosctl.transport import Transport

_EXIT_CODE_WAIT_SECONDS = 30.0
"""How long to wait for the exit code after the output has ended."""
_FRAME_HEADER = struct.Struct(">BxxxI")
"""Without a terminal, the engine sends output in frames. This header has a frame's stream number and length."""
_STDERR = 2
_END_OF_HEAD = b"\r\n\r\n"
_NOT_STARTED = b"OCI runtime exec failed"
"""The start of the engine's report that the command could not be started. The report arrives as normal output."""
_CANNOT_RUN = {
    "not found": "No such file or directory",
    "no such file": "No such file or directory",
    "permission denied": "Permission denied",
}
"""Maps phrases that may appear in the engine's report to the usual error messages of a shell."""


class DockerSession:
    """A command that runs in a Docker container. It implements the protocol `AttachableSession`.

    The caller calls `start`, and then reads `output` while another thread calls `feed`. `close` also closes the SSH
    transport that was passed in.
    """

    def __init__(self, transport: Transport, host: Host, container: str, *, docker: Sequence[str]) -> None:
        """`docker` is the command that starts Docker's client on the host, as a list of words."""
        self._transport = transport
        self._host = host
        self._container = container
        self._dial_command = f"exec {shlex.join(docker)} system dial-stdio"
        self._control_lock = threading.Lock()
        self._exec_id = ""
        self._exit_code: int | None = None

    def start(self, command: Sequence[str], size: Size | None, variables: Mapping[str, str]) -> None:
        """Start the command with these environment variables. A `size` (rows, columns) gives the command a terminal."""
        self._program = command[0]
        self._has_terminal = size is not None
        self._control = self._transport.connect(self._host)

        terminal = {"Tty": self._has_terminal, "ConsoleSize": size}
        streams = {"AttachStdin": True, "AttachStdout": True, "AttachStderr": True}
        process = {"Cmd": list(command), "Env": [f"{name}={value}" for name, value in variables.items()]}
        created = self._call_engine("POST", f"/containers/{self._container}/exec", {**process, **streams, **terminal})
        self._exec_id = created["Id"]

        # The response to this request does not end. After its headers, the connection carries the command's streams.
        self._pipe = self._transport.connect(self._host).pipe(self._dial_command)
        self._pipe.write(_encode_request("POST", f"/exec/{self._exec_id}/start", terminal))
        response = b""
        while _END_OF_HEAD not in response and (piece := self._pipe.read()):
            response += piece
        self._unread = self._extract_body(response, self._pipe.errors)  # output that arrived with the headers

        if size:
            # Docker before version 23 ignores ConsoleSize.
            self._resize(size)

    def output(self) -> Iterator[tuple[bool, bytes]]:
        """Yield `(is_stderr, data)` until the output ends, and then wait for the exit code.

        Raises MesosctlError if the command could not be started.
        """
        for is_stderr, data in self._read_output_pieces():
            # The command itself could print the same text. So also check that the command has no process id, which
            # proves that it never started.
            if data.startswith(_NOT_STARTED) and not self._inspect()["Pid"]:
                raise self._make_start_error(data.decode(errors="replace").strip())
            yield is_stderr, data
        wait_until(self._has_ended, timeout=_EXIT_CODE_WAIT_SECONDS, interval=0.1)

    def feed(self, inputs: Iterable[Input]) -> None:
        """Pass input to the command.

        An item of `inputs` is either data, `b""` for the end of the input, or a tuple with a new terminal size. An item
        can also be None, a keep-alive that this kind of session does not need.
        """
        # Ignore a broken connection here. `output` reads from the same connection, and reports the failure.
        with suppress(MesosctlError):
            for item in inputs:
                if isinstance(item, tuple):
                    self._resize(item)
                elif item:
                    self._pipe.write(item)
                elif item == b"" and self._has_terminal:
                    # Send Ctrl-D, because the engine would treat a closed input as a request to detach.
                    self._pipe.write(b"\x04")
                elif item == b"":
                    self._pipe.end_input()

    def interrupt(self) -> None:
        self._kill("INT")

    def exit_code(self) -> int:
        if self._exit_code is None:
            raise SessionError("the command's output has ended, but its exit code is unknown", where=self._host.name)
        return self._exit_code

    def close(self) -> None:
        try:
            if self._exec_id and self._exit_code is None:
                # Otherwise the engine would leave the command running.
                self._kill("KILL")
        finally:
            self._transport.close()

    def _read_output_pieces(self) -> Iterator[tuple[bool, bytes]]:
        """Yield `(is_stderr, data)` for the output as it arrives.

        With a terminal, the output is one raw stream. Without a terminal, it consists of frames that each begin with a
        `_FRAME_HEADER`.
        """
        buffered = b""
        piece = self._unread or self._pipe.read()
        while piece:
            if self._has_terminal:
                yield False, piece
            else:
                buffered += piece
            while len(buffered) >= _FRAME_HEADER.size:
                stream, length = _FRAME_HEADER.unpack_from(buffered)
                if len(buffered) < (end := _FRAME_HEADER.size + length):
                    break
                yield stream == _STDERR, buffered[_FRAME_HEADER.size : end]
                buffered = buffered[end:]
            piece = self._pipe.read()

    def _make_start_error(self, report: str) -> MesosctlError:
        """Return the error for the engine's report that the command could not start."""
        reason = next((reason for phrase, reason in _CANNOT_RUN.items() if phrase in report), None)
        return CannotRunError(self._program, reason) if reason else SessionError(report, where=self._host.name)

    def _has_ended(self) -> bool:
        """Check whether the command has exited, and remember its exit code."""
        self._exit_code = self._inspect()["ExitCode"]
        return self._exit_code is not None

    def _inspect(self) -> Json:
        return self._call_engine("GET", f"/exec/{self._exec_id}/json")

    def _resize(self, size: Size) -> None:
        # Ignore errors, because the command may have just exited.
        with suppress(SessionError):
            rows, columns = size
            self._call_engine("POST", f"/exec/{self._exec_id}/resize?h={rows}&w={columns}")

    def _kill(self, signal_name: str) -> None:
        """Send a signal, such as "INT", to the command's process group, if the command is still running.

        Docker's API cannot signal a command that was started by `exec`. But the API reports the command's process id,
        so this method runs `kill` on the host.
        """
        with suppress(MesosctlError):
            state = self._inspect()
            if state["Running"] and (pid := int(state["Pid"])) > 1:
                with self._control_lock:
                    # Signal the process group (`-PID`), or only the process if that fails. `upload` runs a shell script
                    # with `chunks` as its standard input, and this script needs no input.
                    self._control.upload(f"kill -s {signal_name} -- -{pid} || kill -s {signal_name} {pid}", chunks=())

    def _call_engine(self, method: str, path: str, body: Json | None = None) -> Json:
        """Send a request to the engine over the `_control` connection, and return the JSON of the response."""
        with self._control_lock:
            pipe = self._control.pipe(self._dial_command)
            pipe.write(_encode_request(method, path, body))
            answer = b"".join(iter(pipe.read, b""))
        return dict(json.loads(self._extract_body(answer, pipe.errors) or "{}"))

    def _extract_body(self, answer: bytes, errors: str) -> bytes:
        """Return the body of an HTTP response. Raises SessionError unless the status is 2xx.

        `errors` is what `docker system dial-stdio` has written to standard error. That text becomes the error's message
        if the body is empty.
        """
        head, _, body = answer.partition(_END_OF_HEAD)
        _, _, status = head.partition(b" ")  # the head begins like `HTTP/1.0 200 OK`
        if status.startswith(b"2"):
            return body

        message = body.decode(errors="replace").strip() or errors.strip() or "it gave no answer"
        with suppress(ValueError, KeyError):
            message = json.loads(message)["message"]
        raise SessionError(
            f"Docker: {message}", where=self._host.name, fix="`mesosctl doctor` checks the engine and the app"
        )


def _encode_request(method: str, path: str, body: Json | None) -> bytes:
    """Return an HTTP request. It uses HTTP/1.0, so that the response is not chunked and ends with the connection."""
    content = "" if body is None else json.dumps(body)
    headers = f"Host: docker\r\nContent-Type: application/json\r\nContent-Length: {len(content)}"
    return f"{method} {path} HTTP/1.0\r\n{headers}\r\n\r\n{content}".encode()
