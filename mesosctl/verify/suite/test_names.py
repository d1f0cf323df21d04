"""The checks that `mesosctl verify` runs for service discovery, which the service `mesos-names` provides.

A task's resolv.conf must list the service's DNS resolver, and the DNS records must match Marathon's current apps.
"""

import json
import time

from testinfra.host import Host

from mesosctl.inspection.probes import probe_clients
from mesosctl.model import Cluster, Role
from mesosctl.shared.marathon_model.names_trouble import may_be_waiting_for_marathon, parse_findings
from mesosctl.verify.checks import check
from mesosctl.verify.services import assert_restarts_on_exit, assert_running, assert_starts_at_boot

TITLE = "Names"

_RESOLVE_AS_TASK = "mount --bind /run/mesos-names/tasks/host.conf /etc/resolv.conf && getent ahosts leader.mesos"
"""A shell command that mounts the tasks' resolv.conf over /etc/resolv.conf, and then resolves leader.mesos.

The command must run in its own mount namespace, so that the host's other programs do not see the mount.
"""


def _read_reported_problems(host: Host) -> str:
    """Return the problems in the status file of `mesos-names` as one message, or "" if there are none.

    After Marathon has restarted, `mesos-names` needs a moment to reconnect. So if the first problem could be caused by
    an unreachable Marathon, the file is read again for up to five seconds.
    """
    for _ in range(10):
        problems = parse_findings(json.loads(host.file("/run/mesos-names/status.json").content_string))
        if not (problems and may_be_waiting_for_marathon(problems[0].code)):
            break
        time.sleep(0.5)
    return "; ".join(problem.message for problem in problems)


@check(Role.NAMES)
def test_names_start_with_the_host(host: Host) -> None:
    """The names service starts with the host, and restarts if it exits"""
    assert_starts_at_boot(host, "mesos-names")
    assert_restarts_on_exit(host, "mesos-names")


@check(Role.NAMES)
def test_leader_resolves_for_tasks(host: Host) -> None:
    """leader.mesos resolves with the resolv.conf of tasks"""
    assert_running(host, "mesos-names")
    lookup = host.run("unshare --mount sh -c %s", _RESOLVE_AS_TASK)
    assert lookup.rc == 0, lookup.stderr.strip() or "leader.mesos does not resolve"


@check(Role.NAMES)
def test_names_follow_marathon(host: Host) -> None:
    """The resolver has Marathon's current names, and containers can reach it"""
    assert_running(host, "mesos-names")
    problems = _read_reported_problems(host)
    assert not problems, problems


@check(Role.NAMES)
def test_tasks_reach_names_and_vips(host: Host, cluster: Cluster) -> None:
    """Command tasks, and the containers that are running, resolve a name and connect to a VIP"""
    assert_running(host, "mesos-names")
    # Run a shell program that prints one test result (a probe) for each kind of client, such as a command task or a
    # container. The parser's argument `host` only labels the results, so the argument is left empty.
    output = host.run("sh -c %s", probe_clients.build_names_program(cluster)).stdout
    probes = probe_clients.parse_name_results(host="", printed=output)
    assert probes, "the probe has ended without a result"
    failures = [probe.failure for probe in probes if probe.failure]
    assert not failures, "; ".join(failures)
