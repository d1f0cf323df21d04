"""Whenever a fault keeps a correct app from running, `doctor` fails and names it: `python -m tests.chaos.outages`.

The secured cluster has one server and one agent, so that no fault is hidden by redundancy. README.md lists the faults.
"""

import argparse
import json
import signal
import subprocess
import sys
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from mesosctl.apps.inspection.waiting import fetch_app_states
from mesosctl.cli.connection import connect
from mesosctl.errors import MesosctlError
from mesosctl.lab import Lab
from mesosctl.support.polling import wait_until
from tests.chaos.__main__ import End, hosts, on_signals
from tests.chaos.steps import TROUBLE, say, step, until
from tests.cluster.conftest import Cluster

SERVER, AGENT = "h1", "h2"
CHANCE_SECONDS = 12.0
"""How long the app gets to run in spite of a fault."""
APP: dict[str, Any] = {
    "id": "/web",
    "cmd": "exec perl -MIO::Socket::INET -e '$s = IO::Socket::INET->new(LocalPort => $ENV{PORT0}, Listen => 9, "
    "ReuseAddr => 1); close $c while $c = $s->accept'",
    "cpus": 0.1,
    "mem": 32,
    "portDefinitions": [{"port": 0}],
    "healthChecks": [{"protocol": "TCP", "gracePeriodSeconds": 3, "intervalSeconds": 2, "timeoutSeconds": 1}],
    "maxLaunchDelaySeconds": 2,
}
WITH_VOLUME = APP | {
    "id": "/db",
    "container": {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 10}}]},
}
_TASK_PORTS = "INPUT -p tcp --dport 31000:32000 -j DROP"
_PYTHON = "$(readlink /opt/mesos/current/lib/mesosctl/bin/python3)"
_SANDBOXES = "/var/lib/mesos/agent/slaves"


@dataclass(frozen=True, slots=True)
class Outage:
    name: str
    host: str
    begin: str
    """A script for the host, or a command of mesosctl."""
    end: str
    cause: str
    """The id that `doctor` must list first, with the host."""
    volume: bool = False
    """The app has a volume, and runs before the fault begins."""
    harmless: bool = False
    """The app must run in spite of it."""


def _stopped(service: str, host: str) -> Outage:
    return Outage(f"stopped-{service}", host, f"systemctl stop {service}", f"systemctl start {service}", "stopped")


_DRAIN = (f"mesosctl drain {AGENT} --yes", f"mesosctl undrain {AGENT}")
OUTAGES = (
    Outage("firewall", AGENT, f"iptables -I {_TASK_PORTS}", f"iptables -D {_TASK_PORTS}", "port-blocked"),
    Outage("forgotten-undrain", AGENT, *_DRAIN, "drained"),
    Outage("drained-volume", AGENT, *_DRAIN, "drained-volume", volume=True),
    Outage("python", AGENT, f"mv {_PYTHON} /root/python", f"mv /root/python {_PYTHON}", "python-replaced"),
    Outage(
        "read-only-sandboxes",
        AGENT,
        f"mkdir -p {_SANDBOXES} && mount --bind -o ro {_SANDBOXES} {_SANDBOXES}",
        f"umount {_SANDBOXES}",
        "launch-failed",
    ),
    Outage(
        "hosts-file",
        SERVER,
        f"cp /etc/hosts /root/hosts && grep -vw {AGENT} /root/hosts >/etc/hosts && ! getent hosts {AGENT}",
        "cat /root/hosts >/etc/hosts",
        "names",
        harmless=True,
    ),
    _stopped("mesos-agent", AGENT),
    _stopped("mesos-master", SERVER),
)


def main() -> End:
    parser = argparse.ArgumentParser(prog="python -m tests.chaos.outages", description=__doc__)
    parser.add_argument("faults", nargs="*", metavar="FAULT", help=", ".join(each.name for each in OUTAGES))
    parser.add_argument("--name", default="outages", help="of the lab (default: %(default)s)")
    parser.add_argument("--keep", action="store_true", help="leave the hosts as they are; the next run uses them")
    options = parser.parse_args()
    if unknown := set(options.faults) - {each.name for each in OUTAGES}:
        parser.error(f"unknown fault {min(unknown)}")
    on_signals(signal.default_int_handler)
    try:
        with hosts(options.name, options.keep, count=2) as made:
            held = run(made, [each for each in OUTAGES if each.name in options.faults or not options.faults])
    except KeyboardInterrupt:
        say("stopped")
        return End.STOPPED
    except TROUBLE as error:
        say(f"error: {error}")
        return End.TROUBLE
    return End.GOOD if held else End.HARM


def run(made: Lab, outages: Sequence[Outage]) -> bool:
    """Whether the invariant has held for all of them."""
    cluster = Cluster(made, made.state.inventory)
    cluster.turn_off_defaults()
    with step("bootstrap"):
        cluster.assign(**{SERVER: "zookeeper master marathon", AGENT: "agent"})
        cluster.edit(lambda inventory: inventory.update(secure=True, marathon={"flags": {"mesos_role": "apps"}}))
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
    held = True
    for outage in outages:
        with step(outage.name):
            runs, report = _one(cluster, outage)
        first = next(iter(report["causes"]), {"id": "nothing", "hosts": []})
        named = not report["healthy"] and first["id"] == outage.cause and outage.host in first["hosts"]
        as_expected = named and runs is outage.harmless
        held &= as_expected
        app = "runs" if runs else "is down"
        print(
            f"{'ok' if as_expected else 'FAILED'}  {outage.name}: the app {app}, doctor names {first['id']}", flush=True
        )
        if not as_expected:
            print(json.dumps(report, indent=1), flush=True)
    return held


def _one(cluster: Cluster, outage: Outage) -> tuple[bool, dict[str, Any]]:
    """Whether the app ran during the fault, and what `doctor` said then. Afterwards both must be in order again."""
    marathon, app = connect(inventory=str(cluster.inventory)).marathon, WITH_VOLUME if outage.volume else APP

    def runs() -> bool:
        with suppress(MesosctlError, KeyError):
            return fetch_app_states(marathon, [app["id"]])[app["id"]].ready
        return False

    if outage.volume:
        marathon.create(app)
        until("the app runs", runs)
    _do(cluster, outage.host, outage.begin)
    try:
        if not outage.volume:
            marathon.create(app)
        ran = bool(wait_until(runs, timeout=CHANCE_SECONDS, interval=0.5))
        report = _doctor(cluster)
    finally:
        _do(cluster, outage.host, outage.end)
    until("the app runs after the fault", runs)
    marathon.destroy(app["id"], force=True)
    until("the app is gone", lambda: not marathon.deployments())
    until("doctor finds nothing", lambda: _doctor(cluster)["healthy"])
    return ran, report


def _do(cluster: Cluster, host: str, command: str) -> None:
    if command.startswith("mesosctl "):
        cluster.mesosctl(*command.split()[1:])
    else:
        cluster.sh(host, command)


def _doctor(cluster: Cluster) -> dict[str, Any]:
    command = [sys.executable, "-m", "mesosctl", "doctor", "--output", "json"]
    done = subprocess.run(command, env=cluster.environment(), capture_output=True, stdin=subprocess.DEVNULL)
    assert done.stdout, done.stderr.decode()
    report: dict[str, Any] = json.loads(done.stdout)
    assert (done.returncode == 0) is report["healthy"]
    return report


if __name__ == "__main__":
    sys.exit(main())
