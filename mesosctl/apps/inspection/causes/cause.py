"""Defines `Cause`, a recognized mistake together with its correction."""

import json
import re
import shlex
from collections.abc import Mapping
from dataclasses import field

from mesosctl.clients.answers import Spec
from mesosctl.support.frozen import frozen
from mesosctl.support.snippets import format_snippet, format_yaml_lines
lazy from mesosctl.apps.inspection.diff import mask_secrets

_LOCAL_HOSTS = ("localhost", "127.0.0.1", "::1")
_SECRET_WORDS = re.compile(r"passw|secret|token|api.?key", re.IGNORECASE)


@frozen(kw_only=True)
class Cause:
    """A mistake in an app or its definition, and how to correct it."""

    problem: str
    """One or more sentences that say what is wrong."""
    advice: str
    """What to do. If there are `lines`, this introduces them, and ends with a colon."""
    lines: tuple[str, ...] = ()
    """The lines to write, usually into the app's definition."""
    changes: Mapping[str, object] = field(default_factory=dict)
    """The same correction for `mesosctl app update`: new values by dotted key. It is empty if there is none."""
    is_guess: bool = False
    """Whether the mistake is only likely, because the cluster cannot provide the evidence."""

    def __str__(self) -> str:
        return f"{self.problem} {self.advice}{format_snippet(self.lines)}"

    def format_assignments(self) -> str:
        """Return `changes` as the arguments of `mesosctl app update`, quoted for a shell."""
        texts = {key: value if isinstance(value, str) else json.dumps(value) for key, value in self.changes.items()}
        return shlex.join(f"{key}={text}" for key, text in texts.items())


def make_cause_with_fields(problem: str, advice: str, fields: Mapping[str, object]) -> Cause:
    """Return a cause that is corrected by giving these top-level fields of the definition new values."""
    return Cause(problem=problem, advice=advice, lines=tuple(format_yaml_lines(fields)), changes=fields)


def get_quotable_command(spec: Spec) -> str:
    """Return an app's `cmd` if a message may quote it, and otherwise "".

    Messages end up in the logs of CI jobs, so a command that may contain a secret is not quoted. Neither is a script of
    several lines.
    """
    cmd = str(spec.get("cmd") or "").strip()
    may_have_secret = mask_secrets(cmd) != cmd or _SECRET_WORDS.search(cmd)
    return "" if may_have_secret or "\n" in cmd else cmd


def join_command(spec: Spec) -> str:
    """Return an app's `cmd` or `args` as one text, for searching."""
    return " ".join([spec.get("cmd") or "", *(spec.get("args") or ())]).strip()


def get_image(spec: Spec) -> str:
    """Return the name of an app's Docker image, or "" if it has none."""
    return str(((spec.get("container") or {}).get("docker") or {}).get("image") or "")


def is_local_host(host: str) -> bool:
    """Return whether an agent's host name means the user's own machine, as it does with `mesosctl dev`."""
    return host in _LOCAL_HOSTS
