"""Finds faults that leave every service looking alive: restart loops, vanished packet rules, and an edited runtime.

`doctor` and `verify` run these probes, whose shell functions are in `host_faults.sh`.
"""

import functools
from collections.abc import Callable
from typing import NamedTuple

from mesosctl.engine.failure_causes import KEEPS_EXITING
from mesosctl.engine.scripts import render_script
from mesosctl.facts.runtime import MARKER
from mesosctl.problems import Problem, Severity
from mesosctl.resources.program import STATE_DIR
from mesosctl.resources.shell_syntax import without_comments
from mesosctl.tasks.firewall import task_port_filter
from mesosctl.tasks.network import lost_hosts


class FaultProbe(NamedTuple):
    function: str
    """The shell function. It prints nothing unless the host has the fault."""
    describe: Callable[[str, list[str]], Problem]
    """Returns the problem, given the host's name and the words that the function has printed."""


@functools.cache
def read_functions() -> str:
    """Return the shell code that defines the functions of all probes."""
    variables = {
        "state_dir": STATE_DIR,
        "task_port_unit": task_port_filter.UNIT,
        "has_task_port_rules": task_port_filter.HAS_RULES,
        "list_unblocked": lost_hosts.LIST_UNBLOCKED,
    }
    return without_comments(render_script("inspection/probes/host_faults.sh", variables))


def _describe_loop(host: str, units: list[str]) -> Problem:
    fix = (
        f"`mesosctl bootstrap --limit {host}` repairs its unit and its files; if it still exits, "
        f"`mesosctl exec --limit {host} 'journalctl -n 30 -u {units[0]}'` shows why"
    )
    text = f"systemd restarts {', '.join(units)} again and again"
    return Problem(KEEPS_EXITING, (host,), text, fix, title="service keeps exiting")


def _describe_lost_task_port_rules(host: str, _: list[str]) -> Problem:
    text = f"the nftables table {task_port_filter.TABLE} is missing or emptied, so the task ports are not private"
    fix = f"`mesosctl bootstrap --limit {host}` loads it again"
    return Problem("task-port-rules", (host,), text, fix, title="the port filter has lost its rules")


def _describe_lost_docker_rules(host: str, chains: list[str]) -> Problem:
    text = f"Docker's rules in {', '.join(chains)} are gone, which containers need for outgoing connections and ports"
    fix = (
        f"`mesosctl exec --limit {host} 'systemctl restart docker'` creates them again. If `docker info` shows that "
        "live-restore is off, that stops all containers, so drain the agent first"
    )
    return Problem("docker-rules", (host,), text, fix, title="Docker has lost its packet rules")


def _describe_unblocked_hosts(host: str, addresses: list[str]) -> Problem:
    text = f"the routes that block {', '.join(addresses)} are gone, so a lost host could rejoin with its old data"
    fix = f"`mesosctl bootstrap --limit {host}` adds them again"
    return Problem("stale-filter", (host,), text, fix, title="a lost host is not blocked")


def _describe_edited_runtimes(host: str, folders: list[str]) -> Problem:
    """Return only a warning, because the change may be an urgent patch."""
    text = f"files in {', '.join(folders)} have changed since they were installed, so a service may fail to start again"
    markers = " and ".join(f"{folder}/{MARKER}" for folder in folders)
    fix = f"unless that is a patch of yours, delete {markers} on the host and run `mesosctl bootstrap`"
    return Problem("runtime-changed", (host,), text, fix, title="the runtime was changed", severity=Severity.WARNING)


EDITED_RUNTIMES = FaultProbe("list_edited_runtimes", _describe_edited_runtimes)
RESTART_LOOPS = FaultProbe("list_looping_units", _describe_loop)
TASK_PORT_RULES = FaultProbe("find_lost_task_port_rules", _describe_lost_task_port_rules)
DOCKER_RULES = FaultProbe("list_lost_docker_rules", _describe_lost_docker_rules)
UNBLOCKED_HOSTS = FaultProbe("list_unblocked_hosts", _describe_unblocked_hosts)
