"""Fixtures that run command lines against Marathon's real API and core, with fake agents."""

import asyncio
import threading
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import NamedTuple

import pytest

from mesosctl.apps.inspection import job_output, waiting
from mesosctl.apps.operations import job_stop
from mesosctl.cli import main
from mesosctl.runtime.protocol.tasks import TaskState
from tests.helpers.runtime.marathon_api import Api
from tests.unit.marathon.logins import flags as login_flags

__all__ = ["login_flags"]  # fixtures


@pytest.fixture
def flags(login_flags: tuple[str, ...]) -> tuple[str, ...]:
    """Persistent volumes need a role and a principal."""
    return *login_flags, "--mesos_role", "apps", "--mesos_authentication_principal", "marathon"


class Result(NamedTuple):
    code: object
    out: str
    err: str


Cli = Callable[..., Awaitable[Result]]


@pytest.fixture
def cli(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path) -> Cli:
    """Runs a command line while the agents work. With `ends_as`, each task of a job ends in that state."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    for module in (job_output, job_stop, waiting):
        monkeypatch.setattr(module, "POLL_SECONDS", 0.05)

    async def type_line(api: Api, line: str, *, login: str = "admin", ends_as: TaskState | None = None) -> Result:
        monkeypatch.setenv("MESOSCTL_PASSWORD", f"{login}-password")
        codes = []

        def work() -> None:
            with pytest.raises(SystemExit) as ended:
                main([*line.split(), "--marathon", api.url, "--user", login])
            codes.append(ended.value.code)

        thread, runner = threading.Thread(target=work, daemon=True), api.context.marathon.jobs
        thread.start()
        while thread.is_alive():
            await api.settle()
            for task in [active.task for id in runner.jobs for active in runner.state(id).active]:
                if task and ends_as:
                    api.status(task.id, ends_as, message="Command exited with status 3")
            await asyncio.sleep(0.02)
        return Result(*codes, *capsys.readouterr())

    return type_line
