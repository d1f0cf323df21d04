"""Asks hosts which OS updates they lack and whether they need a reboot, for `mesosctl patch` and `reboot`.

The script `needs.sh` finds the answers on each host. It also reports two marker files, which show how far an
interrupted command had got.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import render_script
from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host
from mesosctl.operations.upgrade import package_versions
from mesosctl.resources.program import STATE_DIR
from mesosctl.resources.types import Updates
from mesosctl.support.text import list_some
from mesosctl.tasks.common.proxy_url import list_package_manager_variables
from mesosctl.templates.filters import sh

REBOOT_MARKER = "/run/mesosctl-reboot-requested"
"""A file that marks a host as still having to reboot. It disappears with the reboot, which empties /run."""
DRAIN_MARKER = f"{STATE_DIR}/drained-for-patching"
"""A file that exists while `patch` or `reboot` keeps the agent drained, that is, free of tasks.

The file contains the name of the command. These commands return an agent to service only if the file exists. An agent
that the operator has drained has no such file, and therefore stays drained.
"""
ON_REQUEST = "requested"
"""The reason for a reboot that the operator has asked for."""

_DOCKER_ENGINE_PACKAGE = re.compile(r"(docker|moby|containerd)([.-].*)?|runc")
"""Packages whose update restarts the Docker engine, and with it the containers."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Needs:
    """What has to be done on one host."""

    updates: tuple[str, ...] = ()
    """The names of the packages that have updates."""
    read_error: str = ""
    """Why the list of updates may be incomplete, or "" if it is complete."""
    reboot: str = ""
    """Why the host needs a reboot as it is now, or "" if it needs none."""
    is_requested: bool = False
    """Whether mesosctl has requested a reboot that has not happened yet."""
    drained_by: str = ""
    """The command ("patch" or "reboot") that has drained the agent and not yet returned it to service, or ""."""

    @property
    def restarts_containers(self) -> bool:
        return any(_DOCKER_ENGINE_PACKAGE.fullmatch(name) for name in self.updates)

    @property
    def any(self) -> bool:
        """Whether there is anything to do on the host."""
        return bool(self.updates or self.reboot or self.drained_by)


def make_updates_resource(cluster: Cluster, host: Host, facts: Facts) -> Updates:
    """Return the resource (a desired state) that installs all OS updates, but holds back Mesos and ZooKeeper.

    Those two are left to `mesosctl upgrade`, which can roll back a failed upgrade.
    """
    packages = package_versions.map_packages_to_services(
        cluster, host, facts, software=package_versions.CLUSTER_SOFTWARE
    )
    names_and_versions = (package_versions.split_package_version(name, facts.package_manager) for name in packages)
    held = tuple(name for name, _ in names_and_versions)
    return Updates(manager=facts.package_manager, held=held, proxy=list_package_manager_variables(cluster))


def gather_needs(run: Run, facts: Mapping[str, Facts], *, with_updates: bool) -> dict[str, Needs]:
    """Ask the hosts of the run what they need, and return the answers by host name.

    Updates are listed only with `with_updates`. Nothing is changed, not even the hosts' package lists.
    """

    def program(host: Host) -> str:
        # Without updates, the script does not call the package manager, and so needs no proxy settings.
        resource = make_updates_resource(run.cluster, host, facts[host.name]) if with_updates else Updates(manager="")
        held = " ".join(resource.held)
        variables = {"requested": REBOOT_MARKER, "drained": DRAIN_MARKER, "manager": resource.manager, "held": held}
        exports = "".join(f"export {name}={sh(value)}\n" for name, value in resource.proxy)
        return exports + render_script("operations/patch/needs.sh", variables)

    return {name: parse_needs(answer) for name, answer in ask(run, "updates", program).items()}


def parse_needs(answer: PrintedValues) -> Needs:
    """Parse the output of `needs.sh`."""
    outdated = answer.first("outdated").split()
    if answer.first("requested"):
        reboot_reason = ON_REQUEST
    elif answer.first("reason"):
        reboot_reason = answer.first("reason")
    elif outdated:
        reboot_reason = f"old libraries are in use by {list_some(outdated, 'programs')}"
    else:
        reboot_reason = ""

    return Needs(
        updates=tuple(answer.first("updates").split()),
        read_error=answer.first("unread"),
        reboot=reboot_reason,
        is_requested=bool(answer.first("requested")),
        drained_by=answer.first("drained"),
    )
