"""Which processes of a command or a pod get SIGTERM, and when. With a real agent."""

import sys

import pytest
from msgspec.structs import replace

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.marathon.core.task_info import STOP_LABELS, make_labels
from mesosctl.runtime.protocol.basics import DurationInfo, TaskID
from mesosctl.runtime.protocol.containers import KillPolicy
from tests.helpers.waiting import eventually
from tests.integration.fake_master import FRAMEWORK_ID
from tests.integration.isolation import ROOT, remove_groups
from tests.integration.restarting_agent import CHECKPOINTED, site
from tests.integration.task_groups import ends, group, member

__all__ = ["site"]  # fixtures

PROGRAM = """
import os, signal, subprocess, sys, time
log, kind = sys.argv[1:]
def note(text):
    with open(log, "a") as file:
        print(text, file=file)
signals = []
signal.signal(signal.SIGTERM, lambda *_: (note(f"{kind} signalled"), signals.append(1)))
if kind == "child":
    note("ready")
    while not (signals or os.path.exists(f"{log}.done")):
        time.sleep(0.02)
else:
    child = subprocess.Popen([sys.executable, __file__, log, "child"])
    while not signals:
        time.sleep(0.02)
    if kind == "waits":
        child.wait()
"""
PATIENT = 600
CASES = {
    "job": ("exec {run} waits", ["waits signalled"]),
    "job-below-shells": ("sh -c '{run} waits; :'; :", ["waits signalled"]),
    "job-below-trap": ("trap 'echo trap >>{log}' TERM; {run} waits; :", ["waits signalled", "trap"]),
    "forwarded-by-trap": ("trap 'sleep 0.3; kill $!; wait $!' TERM; {run} waits & wait", ["waits signalled"]),
    "kept-by-trap": ("trap wait TERM; {run} waits & wait", ["waits signalled", "child signalled"]),
    "orphan": ("exec {run} leaves", ["leaves signalled", "child signalled"]),
    "not-forwarded": ("exec {run} waits", ["waits signalled", "child signalled"]),
    "clean-up": (
        "trap '(sleep 0.3; echo clean >>{log}) & exit' TERM; {run} waits & wait",
        ["clean", "waits signalled"],
    ),
    "other-framework": ("exec {run} waits", ["child signalled", "waits signalled"]),
}
"""Each command, and what it logs after it is ready."""


@pytest.mark.parametrize(
    ("is_pod", "tracking"),
    [(False, "--cgroups_hierarchy=/none"), (True, "--cgroups_hierarchy=/none"), (True, f"--cgroups_root={ROOT}")],
    ids=["command", "pod", "pod-with-cgroup"],
)
def test_parents_get_the_signal_first(site, request, is_pod, tracking):
    request.addfinalizer(remove_groups)
    site.folder.joinpath("program.py").write_text(PROGRAM)
    logs = {name: site.folder / f"{name}.log" for name in CASES}
    site.start(tracking)
    for name, (command, _) in CASES.items():
        logs[name].touch()
        task = member(
            name,
            command.format(run=f"{sys.executable} -S {site.folder}/program.py {logs[name]}", log=logs[name]),
            kill_policy=KillPolicy(DurationInfo(PATIENT * 10**9)),
            labels=None if name == "other-framework" else make_labels(STOP_LABELS),
        )
        launch = group(task, name=name) if is_pod else agent_protocol.RunTasks(CHECKPOINTED, (task,))
        site.master.send(replace(launch, framework=CHECKPOINTED))
        site.master.states_until("RUNNING", name)
    eventually(lambda: all("ready" in log.read_text() for log in logs.values()))

    for name in CASES:
        site.master.send(agent_protocol.KillTask(FRAMEWORK_ID, TaskID(name)))
    assert ends(site.master, 2).keys() == {"orphan", "other-framework"}
    eventually(lambda: {name for name in logs if "signalled" not in logs[name].read_text()} == {"kept-by-trap"})

    # A second kill shortens the grace period, and with it the time that the parent has.
    short = KillPolicy(DurationInfo(5 * 10**9))
    for name in ("not-forwarded", "kept-by-trap"):
        site.master.send(agent_protocol.KillTask(FRAMEWORK_ID, TaskID(name), short))
    assert not [status for status in ends(site.master, 2).values() if "grace period" in status.message]
    for name in CASES:
        site.folder.joinpath(f"{name}.log.done").touch()
    ends(site.master, 5)

    logged = {name: sorted(log.read_text().splitlines()[1:]) for name, log in logs.items()}
    assert logged == {name: sorted(lines) for name, (_, lines) in CASES.items()}
