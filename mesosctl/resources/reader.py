"""Reads the lines that a host's sh program prints, and turns them into a `Result` for each resource.

`program.py` generates the program that checks and changes a list of resources. Every line of its output begins with the
program's NONCE, a random word. Other lines are ignored, because a login shell may print anything. INDEX is the position
of a resource in the list, counted from 0.

Each resource ends with one line that has its status:

| line after NONCE        | meaning                                                                                   |
| ----------------------- | ----------------------------------------------------------------------------------------- |
| `INDEX ok MESSAGE`      | The resource was already as declared. MESSAGE is for people, and may be empty.            |
| `INDEX changed MESSAGE` | The program has changed it.                                                               |
| `INDEX pending MESSAGE` | It differs, but this is a dry run.                                                        |
| `INDEX skipped MESSAGE` | It does not apply to this host, such as the restart of a service that is not installed.   |
| `INDEX failed MESSAGE`  | It could not be checked or changed. The program ends, and later resources get no line.    |

Other lines tell more about a resource. `old`, `out` and `does` come before its status, and become part of its result.

| line after NONCE        | meaning                                                                                   |
| ----------------------- | ----------------------------------------------------------------------------------------- |
| `INDEX begin [DETAIL]`  | Slow work has begun. DETAIL is for people, such as `waits for …`.                         |
| `INDEX old BASE64`      | The previous content of a file or block, for its diff. Never sent for a secret.           |
| `INDEX out LINE`        | One line of a failed command's output. These lines are added to the MESSAGE.              |
| `INDEX does ACTION…`    | The kind of change: `start`, `restart`, `enable`, `permissions` or `remove`.              |
| `INDEX note TEXT`       | A remark for the operator, which the report lists under the host.                         |
| `INDEX member [STATE]`  | In a dry run: a service's state in its quorum, such as `leader`. Empty if it has none.    |
| `INDEX unfinished`      | In a dry run: nothing differs, but a real run has work, such as deleting a leftover file. |

The remaining lines are about the whole program. A program locks its host before it changes anything.

| line after NONCE        | meaning                                                                                   |
| ----------------------- | ----------------------------------------------------------------------------------------- |
| `awaited HOLDER`        | The program waits for the lock, which a leftover program of an earlier run still holds.   |
| `held_by HOLDER`        | Another run of mesosctl has the lock. The line `lock failed` follows.                     |
| `cause ID`              | The id of the failure that follows, if the program knows it (`engine/failure_causes.py`). |
| `lock out LINE`         | A command's output that explains the following `lock failed`. It is ignored.              |
| `lock failed MESSAGE`   | Nothing was tried: the host cannot be locked, or a newer mesosctl has changed it.         |
| `end`                   | The program has run to its end. Without this line or a failure, its output was cut off.   |
"""

import base64
import difflib
import functools
from collections.abc import Callable, Sequence

from mesosctl.model.purpose import Purpose
from mesosctl.model.report import Action, Result, Status
from mesosctl.resources.effects import parse_effects
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.program import format_block
from mesosctl.resources.purposes import find_undone_purposes
from mesosctl.resources.types import Block, File, Link, Resource, Service, get_restarted_service
from mesosctl.settings.mask import hide_keys

SECRET_DIFF_TEXT = "content differs; it is secret and not shown"
"""The text that is shown instead of the diff of a secret file."""

StartCallback = Callable[[int, str], None]
"""Called when slow work on a resource begins, with the resource's index and a detail for people (possibly "")."""
ResultCallback = Callable[[int, Result], None]
"""A callback that gets the index and the result of a resource."""
LockWaitCallback = Callable[[str], None]
"""Called when the program begins to wait for the host's lock. It gets a description of the lock's holder."""


def ignore_progress(*_: object) -> None:
    """Do nothing. This is the default callback, for callers that need only the results."""


class ResultReader:
    """Collects the results of one program. Pass each line of the program's output to `read_line` as it arrives.

    `resources`, `nonce`, `revert` and `diff` must have the values that the program was compiled with. `mask` hides
    secrets in all text from the host.

    Three callbacks report the progress. `started` is called when slow work on a resource begins, and `finished` when a
    resource has its result. `on_lock_wait` is called when the program begins to wait for the host's lock.
    """

    def __init__(
        self,
        resources: Sequence[Resource],
        nonce: str,
        *,
        mask: Callable[[str], str],
        revert: bool = False,
        diff: bool = True,
        started: StartCallback = ignore_progress,
        finished: ResultCallback = ignore_progress,
        on_lock_wait: LockWaitCallback = ignore_progress,
    ) -> None:
        self.resources = resources
        self._prefix = f"{nonce} "
        self._revert = revert
        self._makes_diffs = diff
        self._mask = mask
        self._on_start = started
        self._on_result = finished
        self._on_lock_wait = on_lock_wait

        # What earlier lines have said about a resource whose status is still to come.
        self._old_content: dict[int, str] = {}
        self._output: dict[int, list[str]] = {}
        self._actions: dict[int, frozenset[Action]] = {}

        self.results: dict[int, Result] = {}
        """The results so far, by the index of their resource."""
        self.failed: Result | None = None
        """The result of the resource that has failed, or None."""
        self.indexed_notes: list[tuple[int, str]] = []
        """Remarks for the operator, each with the index of its resource."""
        self.unfinished: set[int] = set()
        """The indices of resources that need no change, although a real run would have work, such as cleaning up."""
        self.members: dict[int, str] = {}
        """The state, such as `leader`, of each service that is a member of a quorum, by the index of its resource."""

        self.complete = False
        """Whether the program has run to its end."""
        self.cause = ""
        """The id of the failure that has ended the program early, if the program has reported one."""
        self.locked = ""
        """The error message if the program could not take the host's lock. It is "" if locking did not fail."""
        self.holder = ""
        """A description of the other run that holds the lock. `engine.lock_holder` parses it."""

    @property
    def notes(self) -> list[str]:
        return [note for _, note in self.indexed_notes]

    @functools.cached_property
    def _undone_purposes(self) -> set[Purpose | None]:
        return find_undone_purposes(self.resources)

    def read_line(self, line: str) -> None:
        """Process one line of the program's output, according to the tables at the top of this module."""
        if not line.startswith(self._prefix):
            return

        subject, _, rest = line.removeprefix(self._prefix).partition(" ")
        kind, _, text = rest.partition(" ")
        match subject:
            case "end":
                self.complete = True
            case "cause":
                self.cause = kind
            case "held_by":
                self.holder = rest
            case "awaited":
                self._on_lock_wait(rest)
            case "lock":
                if kind != "out":
                    self.locked = self._mask(text)
            case _:
                self._read_resource_line(int(subject), kind, text)

    def list_skipped(self) -> list[Result]:
        """Return a result with the status SKIPPED for each resource that the program has not reached."""
        return [
            Result(resource=resource.id, status=Status.SKIPPED)
            for index, resource in enumerate(self.resources)
            if index not in self.results
        ]

    def _read_resource_line(self, index: int, kind: str, text: str) -> None:
        match kind:
            case "begin":
                self._on_start(index, self._mask(text.strip()))
            case "old":
                self._old_content[index] = base64.b64decode(text).decode(errors="replace")
            case "out":
                self._output.setdefault(index, []).append(text)
            case "does":
                self._actions[index] = frozenset(map(Action, text.split()))
            case "note":
                self.indexed_notes.append((index, self._mask(text)))
            case "member":
                self.members[index] = text.strip()
            case "unfinished":
                self.unfinished.add(index)
            case _:
                self._add_result(index, Status(kind), text.strip())

    def _add_result(self, index: int, status: Status, message: str) -> None:
        """Record a resource's result, made from its status line and from the earlier lines about the resource."""
        # A failed command's output follows the message: on the same line if it is one line, and otherwise below.
        if output := "\n".join(self._output.pop(index, [])):
            message = f"{message}:\n{output}" if "\n" in output else f"{message}: {output}"
        message = self._mask(message)

        resource = self.resources[index]
        actions = self._actions.get(index, frozenset())
        differs = status in (Status.PENDING, Status.CHANGED)
        if differs and get_restarted_service(resource):
            actions |= {Action.RESTART}
        result = Result(
            resource=resource.id,
            status=status,
            message=message,
            diff=self._mask(self._describe_difference(index, actions)) if differs and self._makes_diffs else "",
            cause=self.cause if status is Status.FAILED else "",
            actions=actions,
            subject=_find_subject(resource),
            effects=parse_effects(resource, message) if differs else (),
            purpose=resource.purpose if differs else None,
            undoes_purpose=differs and (self._revert or resource.purpose in self._undone_purposes),
        )

        self.results[index] = result
        if status is Status.FAILED:
            self.failed = result
        self._on_result(index, result)

    def _describe_difference(self, index: int, actions: frozenset[Action]) -> str:
        """Return the diff of a file or a block of lines, or "" if there is none to show."""
        resource = self.resources[index]
        if isinstance(resource, File):
            declared = resource.content
        elif isinstance(resource, Block):
            declared = format_block(resource)
        else:
            return resource.diff if isinstance(resource, FileCommand) else ""

        if Action.PERMISSIONS in actions:
            # Only the mode or the owner differs, so there is no diff.
            return ""
        if resource.secret:
            return SECRET_DIFF_TEXT

        # Undoing a resource may restore an original file, whose content only the host knows. So a revert gets a diff
        # only if it simply removes the content, and the host has sent that content.
        removes_known_content = Action.REMOVE in actions and index in self._old_content
        if self._revert and not removes_known_content:
            return ""

        before = self._old_content.get(index, "")
        if isinstance(resource, Block):
            before = before.strip("\n")
        return _make_unified_diff(resource.path, before, "" if self._revert else declared)


# Cached, because a file that lists all hosts changes in the same way on every host.
@functools.lru_cache(maxsize=256)
def _make_unified_diff(path: str, before: str, after: str) -> str:
    """Return the diff between two versions of a file, or an explanation if a diff would not show the difference."""
    # Hide private keys before making the diff. A diff may show only the middle of a key, and those lines alone could
    # not be recognized as a key.
    shown_before, shown_after = hide_keys(before), hide_keys(after)
    if before != after and shown_before == shown_after:
        return SECRET_DIFF_TEXT

    if before != after and before.splitlines() == after.splitlines():
        has_crlf = "\r\n" in before and "\r\n" not in after
        return "only the line ends differ" + (": the host's file has CRLF" if has_crlf else "")

    lines = difflib.unified_diff(shown_before.splitlines(), shown_after.splitlines(), path, path, lineterm="")
    return "\n".join(lines)


def _find_subject(resource: Resource) -> str:
    """Return the value for `Result.subject`: a service's name, a link's target, or "" for any other resource."""
    if isinstance(resource, Service):
        return resource.name
    return resource.target if isinstance(resource, Link) else get_restarted_service(resource)
