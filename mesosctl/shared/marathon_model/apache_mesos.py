"""What a definition cannot have on the agents of Apache Mesos or Clusterd."""

from __future__ import annotations

from collections.abc import Iterator

from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.errors import Violation
from mesosctl.shared.marathon_model.group import RunSpec
from mesosctl.shared.marathon_model.secrets import secret_uses

_NO_FILES = "a secret can be a file only with the bundled runtime; pass it to a command or a pod as a variable"
_NOT_IN_DOCKER = (
    "would be empty, because Apache Mesos and Clusterd give no secrets to containers of the type DOCKER; run this as "
    "a command or a pod, or mount a file of the host"
)
_SHOWN = "would show in the state of the masters of Apache Mesos or Clusterd; remove `executor`"


def unsupported_secrets(spec: RunSpec) -> Iterator[Violation]:
    """The secrets that a task would start without, or that Mesos would show as it shows plain values."""
    is_in_docker = isinstance(spec, App) and spec.container is not None and spec.container.type == "DOCKER"
    for use in secret_uses(spec):
        if not use.is_variable:
            yield Violation(use.path, _NO_FILES)
        elif is_in_docker:
            yield Violation(use.path, _NOT_IN_DOCKER)
        elif isinstance(spec, App) and spec.executor not in ("", "//cmd"):
            yield Violation(use.path, _SHOWN)
