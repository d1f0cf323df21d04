"""The code that decides whether to delete, stop, restart, refuse or roll back."""

from pathlib import Path

PATTERNS = (
    "mesosctl/tasks/safety_checks/*.py",
    "mesosctl/operations/regressions/*.py",
    "mesosctl/operations/recovery/**/*.py",
    # The quorum
    "mesosctl/tasks/quorum.py",
    "mesosctl/engine/rolling.py",
    "mesosctl/engine/stage.py",
    # Docker's first start
    "mesosctl/tasks/docker/first_start.py",
    # The agent's collector
    "mesosctl/runtime/agent/collector.py",
    "mesosctl/runtime/agent/garbage.py",
    # Marathon's releases
    "mesosctl/runtime/marathon/core/good_versions.py",
    "mesosctl/runtime/marathon/core/release_records.py",
    "mesosctl/runtime/marathon/core/releases.py",
    "mesosctl/runtime/marathon/core/rollbacks.py",
    "mesosctl/runtime/marathon/core/symptoms.py",
)


def list_targets() -> list[Path]:
    paths = [path for pattern in PATTERNS for path in Path().glob(pattern)]
    return sorted(path for path in paths if path.name != "messages.py")
