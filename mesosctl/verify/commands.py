"""Runs the commands of acceptance checks on a host, several in one round trip, and returns their output."""

import base64
import shlex
from collections.abc import Callable, Sequence
from typing import NamedTuple

from mesosctl.engine.command import run_command
from mesosctl.transport import Connection, TransportError

COMMAND_SECONDS = 60.0
"""The timeout of one command. It can be short, because a check only reads the current state and never waits."""
COMMANDS_AT_ONCE = 8
"""How many commands run on a host at the same time. On a slow host, more would use up each other's timeouts."""

# `queue COMMAND` runs a command, and writes `STDOUT:STATUS` and `STDERR.` to descriptor 3, each followed by a NUL. The
# endings keep the shell from removing trailing line breaks. The function starts no program of its own, because that
# would cost more than most commands do.
#
# It is made for a pipeline: `queue A | queue B`. All commands start at once, but each `queue` waits for a line from its
# predecessor before it writes. So the results arrive in order, without temporary files.
#
# A shell prints "Killed" when its child dies from a signal. `2>/dev/null` keeps that out of the command's errors.
_QUEUE = r"""queue() {
	_errors=$(
		exec 4>&1 2>/dev/null
		_output=$( (exec </dev/null 2>&4 3>&- 4>&-; _command=$1; set --; eval "$_command"); echo ":$?")
		read -r _turn
		printf '%s\0' "$_output" >&3
		echo .
	)
	printf '%s\0' "$_errors" >&3
	echo
}
"""

# Runs `$_command`, and encodes each of its two streams with a `base64` of its own. A pipe carries only one stream, and
# a pipeline hides the exit status. Three extra file descriptors therefore carry what the pipes cannot:
#
#     3    carries the command's stdout past the first `base64`, which encodes stderr, to the second `base64`
#     4    carries the exit status into the variable `_status`
#     5    carries the encoded stdout past that variable
_ENCODE_STREAMS = """\
{ _status=$({ { {
	(exec 2>&1 >&3 3>&- 4>&- 5>&-; eval "$_command"); echo $? >&4
} 2>/dev/null | base64 >&2; } 3>&1 | base64 >&5; } 4>&1); } 5>&1
exit "$_status"
"""


class CommandOutput(NamedTuple):
    status: int
    stdout: bytes
    stderr: bytes


def run_together(connection: Connection, host: str, commands: Sequence[str]) -> list[CommandOutput]:
    """Run sh commands as root at the same time, and return their outputs in the same order.

    The outputs lack any NUL bytes, which a shell cannot store. For binary data, use `run_binary_safe`.

    Raises TransportError if the connection is lost, or if the response is incomplete.
    """
    groups = [commands[start : start + COMMANDS_AT_ONCE] for start in range(0, len(commands), COMMANDS_AT_ONCE)]
    pipelines = (" | ".join(f"queue {shlex.quote(command)}" for command in group) for group in groups)

    lines: list[str] = []
    # The connection carries only lines of text.
    script = _QUEUE + "{\n" + "\n".join(pipelines) + "\n} 3>&1 >/dev/null | base64 -w 0"
    result = run_command(connection, host, script, lines.append, joined=False, timeout=COMMAND_SECONDS * len(groups))

    try:
        outputs = _parse_outputs("".join(lines))
    except ValueError:
        outputs = []
    if len(outputs) != len(commands):
        reason = result.errors.strip() or "no reason was given"
        raise TransportError("shell", f"the host's shell could not run the checks ({reason})", host=host)
    return outputs


def run_binary_safe(run: Callable[[str], CommandOutput], host: str, command: str) -> CommandOutput:
    """Return the exact output of a command. `run` sends a command to `host` with `run_together`.

    Raises TransportError like `run_together`.
    """
    status, stdout, stderr = run(f"_command={shlex.quote(command)}\n{_ENCODE_STREAMS}")
    try:
        return CommandOutput(status, _decode_lines(stdout), _decode_lines(stderr))
    except ValueError:
        raise TransportError("shell", "the host's shell could not encode a command's output", host=host) from None


def _decode_lines(encoded: bytes) -> bytes:
    return base64.b64decode(encoded.replace(b"\n", b""), validate=True)


def _parse_outputs(printed: str) -> list[CommandOutput]:
    """Decode what `queue` has written for each command. Raises ValueError."""
    fields = base64.b64decode(printed).split(b"\0")[:-1]
    outputs = []
    for output, errors in zip(fields[::2], fields[1::2], strict=True):
        stdout, _, status = output.rpartition(b":")
        outputs.append(CommandOutput(int(status), stdout, errors.removesuffix(b".")))
    return outputs
