"""The reported reason why a service does not start: the right line of its log, whatever else the log has.

Each case holds the reason, a log, the errors beside it and the journal, as programs wrote them. Those of Mesos are
Apache's of 1.11; others follow reports of Marathon's users.
"""

import re
import shlex
import subprocess
from pathlib import Path

import pytest

from mesosctl import resources
from mesosctl.engine.failure_causes import classify_failure, make_crash_loop_error
from mesosctl.model.report import Result, Status

FOLDER = Path(__file__).parents[1] / "cases" / "service_logs"
SERVICES = Path(resources.__path__[0]) / "services.sh"

GLOG_LEVEL = re.compile(r"^[IWEF](?=\d{4} )", re.MULTILINE)
WITH_YEAR = "-with-year"
"""Marks a case whose dates are rewritten as Clusterd logs them."""
CASES = sorted(path.stem for path in FOLDER.glob("*.txt"))
CASES += sorted(path.stem + WITH_YEAR for path in FOLDER.glob("*.txt") if GLOG_LEVEL.search(path.read_text()))


def parts(case: str) -> dict[str, str]:
    """The texts of a case, by name; each begins with a line `== NAME ==`."""
    content = (FOLDER / f"{case.removesuffix(WITH_YEAR)}.txt").read_text()
    if case.endswith(WITH_YEAR):
        content = GLOG_LEVEL.sub(r"\g<0>2026", content)
    found = content.split("\n== ")
    split = (part.removeprefix("== ").partition(" ==\n") for part in found)
    return {name: text.rstrip("\n") for name, _, text in split}


def run(case: str, folder: Path, command: str) -> str:
    """What a function of services.sh prints on a host with such logs."""
    texts = {"log": "", "errors": "", **parts(case)}
    log, journal = folder / "program.INFO", folder / "journal"
    for path, part in ((journal, "journal"), (log, "log"), (log.with_suffix(".ERROR"), "errors")):
        if texts[part]:
            path.write_text(texts[part] + "\n")
    stand_ins = f"nl='\n'\njournalctl() {{ cat {shlex.quote(str(journal))}; }}\nsystemctl() {{ echo '● program'; }}\n"
    program = f"{stand_ins}{SERVICES.read_text()}\n{command} {shlex.quote(str(log))}\n"
    return subprocess.run(["sh", "-s"], input=program, capture_output=True, text=True, check=False).stdout


@pytest.mark.parametrize("case", CASES)
def test_status_says_why_a_service_keeps_exiting(case: str, tmp_path: Path) -> None:
    error = make_crash_loop_error("h1", "program", run(case, tmp_path, "faults program").splitlines())
    assert error.what == f"service program: the service keeps exiting: {parts(case)['reason']}"


@pytest.mark.parametrize("case", CASES)
def test_a_failed_start_says_why_first(case: str, tmp_path: Path) -> None:
    said = run(case, tmp_path, "why systemd program")
    message = f"not ready within 120 seconds:\n{said}".rstrip("\n")
    error = classify_failure("h1", Result(resource="service program", status=Status.FAILED, message=message))
    first, *rest = error.what.splitlines()
    assert first == f"service program: not ready within 120 seconds: {parts(case)['reason']}"
    assert not any("ZOO_INFO" in line for line in rest)
