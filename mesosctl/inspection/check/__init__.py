"""The preflight check: finds out from the hosts' facts whether they are fit for the cluster. Contacts no host.

`host` checks each host by itself, `network` the connections between hosts, and `safety` what `bootstrap` would refuse.
`all_checks` runs them, and `repair` fixes what can be fixed. This module has what they share, and the list of checks.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.problems import Severity


@dataclass(frozen=True, slots=True)
class Check:
    """A check. Its id never changes, because scripts and tickets refer to it."""

    id: str
    title: str
    repairable: bool = False
    """`check --fix` can repair it."""


CHECKS: tuple[Check, ...] = (
    Check("ssh", "The host can be reached over SSH, its host key is known, and the login works."),
    Check("sudo", "The login can become root."),
    Check("lock", "No other run of mesosctl is working on the host."),
    Check("os", "The operating system belongs to the Debian or RHEL family and has its package manager."),
    Check("tools", "The programs that mesosctl runs on the host, such as `tar`, are installed.", repairable=True),
    Check("hardening", "Neither fapolicyd nor FIPS mode restricts what the host can run."),
    Check("python", "Python is installed, for the bundled runtime.", repairable=True),
    Check("java", "Java 8 or later is installed or will be, if the host runs ZooKeeper or Marathon."),
    Check("docker", "Docker is installed or will be, if an agent runs Docker containers."),
    Check("memory", "There is enough memory for the host's roles."),
    Check("disk", "There is enough disk space for packages, data and logs."),
    Check("mounts", "The file systems that mesosctl writes to are writable, and let programs run."),
    Check("cgroups", "The kernel has control groups, if the host runs an agent."),
    Check("selinux", "SELinux is in the mode that the inventory declares.", repairable=True),
    Check("clock-skew", "The clock is within `time.max_skew` seconds of the median of all hosts."),
    Check("time-sync", "A service keeps the clock synchronised.", repairable=True),
    Check(
        "names",
        "The names of the hosts that this one connects to resolve to the inventory's addresses.",
        repairable=True,
    ),
    Check("address", "The inventory's `address` is one of the host's own."),
    Check("docker-network", "Docker's networks do not hide other hosts or the proxy from an agent."),
    Check("ports", "The ports that the host's roles need are free, or used by the cluster's own services."),
    Check("firewall", "An active firewalld or ufw has the cluster's rules, or `bootstrap` will add them."),
    Check("node-ports", "The host can connect to the services on the other hosts; no firewall blocks them."),
    Check("proxy", "The declared proxy can be reached, and accepts the login."),
    Check("proxy-override", "No other file takes precedence over the declared proxy."),
    Check("package-source", "Packages can be downloaded, through the declared proxy if there is one."),
    Check("authentication", "Services accept changes only with a password."),
    Check("certificates", "The installed certificates and their authority are valid for more than 90 days."),
    Check("zookeeper-tls", "A secured cluster encrypts the connections to and among ZooKeeper's servers."),
    Check("hardening-keys", "A secured cluster has all options of the inventory's `hardening` on."),
    Check("mixed-roles", "No host of a secured cluster runs both tasks and ZooKeeper, a master or Marathon."),
    Check("agent-secrets", "No agent-only host or removed host has had a secret that is still valid elsewhere."),
    Check("volume-trash", "Agents keep destroyed persistent volumes for a while."),
    Check("defaults", "The inventory has an edition of the defaults for production, or sets their keys itself."),
    Check("safety", "No safety check refuses `bootstrap`: it would lose no data, and there are packages for the host."),
)


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckResult:
    """The result of a check on a host."""

    check: str
    """Id of the check."""
    host: str
    """Name of the host, "" for what concerns the cluster as a whole."""
    severity: Severity
    message: str
    fix: str = ""
    """How to fix the problem."""
    refusal: str = ""
    """For the check `safety`: id of the safety check that refuses."""


@dataclass(frozen=True, slots=True)
class HostView:
    """The input of a check: one host among all that answered."""

    cluster: Cluster
    host: Host
    everyone: Mapping[str, Facts]
    """The facts of all hosts that answered, by name."""
    median_clock: float

    @property
    def facts(self) -> Facts:
        return self.everyone[self.host.name]

    def ok(self, check: str, message: str) -> CheckResult:
        return CheckResult(check=check, host=self.host.name, severity=Severity.OK, message=message)

    def warning(self, check: str, message: str, fix: str = "") -> CheckResult:
        return CheckResult(check=check, host=self.host.name, severity=Severity.WARNING, message=message, fix=fix)

    def error(self, check: str, message: str, fix: str = "") -> CheckResult:
        return CheckResult(check=check, host=self.host.name, severity=Severity.ERROR, message=message, fix=fix)
