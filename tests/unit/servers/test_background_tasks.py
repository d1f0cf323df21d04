"""No background task of a server can die unnoticed."""

import ast
import asyncio
import logging
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

import mesosctl.runtime
from mesosctl.runtime import background

RUNTIME = Path(mesosctl.runtime.__file__).parent
TASK_STARTERS = {"create_task", "ensure_future", "run_coroutine_threadsafe"}

NOT_SERVERS = ("executor/", "framework/example.py", "framework/executor.py")
"""An executor has a rule of its own: `AgentLink.serve_or_fail` fails its task after any exception."""

READ_THE_RESULT = {
    "agent/master_link.py: run": 3,
    "agent/nested/docker_sessions.py: launch": 1,
    "agent/operator/nested.py: _handle_attach_input": 1,
    "agent/program.py: _work_until_stopped": 1,
    "agent/statistics.py: __call__": 1,
    "background.py: _start": 1,
    "background.py: run_until_one_ends": 1,
    "balancing/follower.py: _poll_or_detect_failover": 2,
    "docker/container.py: _wait_until_attached": 1,
    "docker/container.py: _wait_for_exit": 2,
    "docker/container.py: _wait_through_engine": 1,
    "docker/container.py: run": 1,
    "framework/scheduler.py: _spawn": 1,
    "http/browsers.py: _look_up_own_name": 1,
    "http/pieces.py: get_encoded": 1,
    "ingress/acme/challenges.py: _ask_peers": 1,
    "marathon/leader.py: hold_until_lost": 2,
    "master/program.py: run": 4,
    "names/controller.py: run": 2,
    "names/name_servers.py: wait_for_best_reply": 1,
}
"""How many tasks each of these functions starts by itself. It waits for them, and so gets their exceptions."""


def count_started_tasks(node, function, counts):
    """Count the mentions of asyncio's ways to start a task, by the innermost function around them."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.Attribute | ast.Name):
            name = child.attr if isinstance(child, ast.Attribute) else child.id
            if name in TASK_STARTERS:
                counts[function] = counts.get(function, 0) + 1
        is_function = isinstance(child, ast.FunctionDef | ast.AsyncFunctionDef)
        count_started_tasks(child, child.name if is_function else function, counts)
    return counts


def test_servers_start_background_tasks_only_through_the_module_for_that():
    started = {}
    for path in RUNTIME.rglob("*.py"):
        name, source = str(path.relative_to(RUNTIME)), path.read_text()
        if not name.startswith(NOT_SERVERS) and any(starter in source for starter in TASK_STARTERS):
            counts = count_started_tasks(ast.parse(source), "the module", {})
            started |= {f"{name}: {function}": count for function, count in counts.items()}

    assert started == READ_THE_RESULT, "use a function of mesosctl/runtime/background.py, or read the task's result"


@pytest.fixture
def pauses(monkeypatch):
    """The pauses before restarts, which take no time."""
    taken, sleep = [], asyncio.sleep

    async def note_pause(seconds):
        taken.append(seconds)
        await sleep(0)

    monkeypatch.setattr(asyncio, "sleep", note_pause)
    return taken


@pytest.mark.parametrize("error", [RecursionError, KeyError, asyncio.CancelledError])
def test_a_loop_that_dies_is_logged_and_restarted_after_growing_pauses(error, pauses, caplog):
    async def fail_eight_times(password):
        if len(pauses) < 8:
            raise error

    async def main():
        await background.keep_running(partial(fail_eight_times, "hunter2"))

    asyncio.run(main())

    assert pauses == [1, 2, 4, 8, 16, 32, 60, 60]
    assert [record.exc_info[0] for record in caplog.records] == [error] * 8
    assert "fail_eight_times has failed, and will be restarted in 1 s" in caplog.messages[0]
    assert "hunter2" not in "".join(caplog.messages)


def test_a_cancelled_loop_is_not_restarted(caplog):
    async def main():
        task = background.keep_running(asyncio.Event().wait)
        await asyncio.sleep(0)
        task.cancel()
        await asyncio.wait([task])
        return task

    assert asyncio.run(main()).cancelled()
    assert not caplog.records


def test_a_failed_one_off_is_logged_although_something_still_refers_to_it(caplog):
    async def answer():
        raise KeyError("Names")

    async def main():
        task = background.start_one_off(answer())
        await asyncio.wait([task])
        assert [record.exc_info[0] for record in caplog.records] == [KeyError]

    asyncio.run(main())


def test_the_server_exits_if_an_essential_task_dies():
    program = """
import asyncio
from mesosctl.runtime.background import start_essential

async def write_registry():
    raise KeyError("shard")

async def main():
    start_essential(write_registry())
    await asyncio.sleep(30)

asyncio.run(main())
"""
    ended = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)

    assert ended.returncode == 1
    assert "Stopping, because the background task write_registry has failed" in ended.stderr
    assert "KeyError: 'shard'" in ended.stderr


def test_the_exception_of_a_main_part_ends_the_others_and_reaches_the_caller():
    stopped = []

    async def serve():
        try:
            await asyncio.Event().wait()
        finally:
            stopped.append("serve")

    async def fail():
        raise KeyError("leader")

    with pytest.raises(KeyError):
        asyncio.run(background.run_until_one_ends([serve(), fail()]))
    assert stopped == ["serve"]


def test_a_bad_item_is_logged_and_the_later_ones_are_handled(caplog):
    handled = []
    for item in (OSError("busy"), RecursionError(), None):
        with background.skip_on_failure(logging.getLogger("test"), "delete it"):
            if item:
                raise item
            handled.append(item)

    assert handled == [None]
    assert caplog.messages == ["Cannot delete it: busy", "Cannot delete it"]
