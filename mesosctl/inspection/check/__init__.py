"""The preflight check: finds out from the hosts' facts whether they are fit for the cluster. Contacts no host.

`host` checks each host by itself, `network` the connections between hosts, and `safety` what `bootstrap` would refuse.
`repair` fixes what can be fixed. This module has what they share, and the list of all checks.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import StrEnum
from statistics import median
from types import MappingProxyType

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.report import HostFailure
from mesosctl.tasks import certificate_expiry
from mesosctl.tasks.components import open_ports


class CheckSeverity(StrEnum):
    OK = "ok"
    WARNING = "warning"
    """The cluster will work, or `bootstrap` will fix it, but the operator should know."""
    ERROR = "error"
    """The cluster will not work."""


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
    severity: CheckSeverity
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
        return CheckResult(check=check, host=self.host.name, severity=CheckSeverity.OK, message=message)

    def warning(self, check: str, message: str, fix: str = "") -> CheckResult:
        return CheckResult(check=check, host=self.host.name, severity=CheckSeverity.WARNING, message=message, fix=fix)

    def error(self, check: str, message: str, fix: str = "") -> CheckResult:
        return CheckResult(check=check, host=self.host.name, severity=CheckSeverity.ERROR, message=message, fix=fix)


def findings(
    cluster: Cluster,
    facts: Mapping[str, Facts],
    failures: Mapping[str, HostFailure],
    unchecked: Mapping[str, Facts] = MappingProxyType({}),
) -> list[CheckResult]:
    """All findings, host by host in the inventory's order and in the order of CHECKS; those of the cluster come last.

    `facts` are the deep facts of the hosts that answered, `failures` says why others did not; hosts that are in
    neither were not asked. `unchecked` are the facts of hosts that are not checked, but share data with those that are.
    """
    from mesosctl.inspection.check import defaults, safety, security, zookeeper_tls
    from mesosctl.tasks.settle import settled

    all_facts = {**unchecked, **facts}
    cluster = settled(cluster, all_facts)
    results: list[CheckResult] = []
    clock = median(host_facts.clock for host_facts in facts.values()) if facts else 0.0
    for host in cluster.hosts:
        if host.name in failures:
            results += _unreached(host, failures[host.name])
        elif host.name in facts:
            results += _host_findings(HostView(cluster, host, facts, clock))
    results.append(_authentication(cluster))
    results += _volume_trash(cluster)
    results += defaults.findings(cluster)
    results += zookeeper_tls.findings(cluster, all_facts)
    results += security.findings(cluster, all_facts)
    results += safety.findings(cluster, facts, results, unchecked)
    check_order = {check.id: place for place, check in enumerate(CHECKS)}
    host_order = {host.name: place for place, host in enumerate(cluster.hosts)} | {"": len(cluster.hosts)}
    return sorted(results, key=lambda finding: (host_order[finding.host], check_order[finding.check]))


def _authentication(cluster: Cluster) -> CheckResult:
    """Passwords: a cluster works without them, but the operator should know what that allows."""
    risks = []
    for action, ports in open_ports(cluster).items():
        any_port = _either([f"{port.number} ({port.what})" for port in ports])
        risks.append(f"anyone who can connect to {any_port} can {action}")
    if not risks:
        message = "every service requires a password for changes"
        return CheckResult(check="authentication", host="", severity=CheckSeverity.OK, message=message)
    scripts = "; masters and agents answer ?jsonp= with scripts, which web pages can load"
    return CheckResult(
        check="authentication",
        host="",
        severity=CheckSeverity.WARNING,
        message=f"without a password, {', and '.join(risks)}{scripts if cluster.with_role(Role.MASTER) else ''}",
        fix="let only trusted machines connect to them (firewall), or turn on passwords and TLS with: mesosctl secure",
    )


def _volume_trash(cluster: Cluster) -> Iterator[CheckResult]:
    """Only the bundled agent has a trash. An explicit `0secs` is the operator's decision."""
    if cluster.distribution != "bundled" or not cluster.with_role(Role.AGENT):
        return
    if cluster.volume_retention:
        message = f"agents keep destroyed persistent volumes for {cluster.volume_retention}"
        yield CheckResult(check="volume-trash", host="", severity=CheckSeverity.OK, message=message)
        return
    yield CheckResult(
        check="volume-trash",
        host="",
        severity=CheckSeverity.WARNING,
        message="agents delete a persistent volume immediately when its app is destroyed",
        fix="add `volume_retention: 7days` to the inventory and run mesosctl bootstrap; `0secs` keeps it as it is",
    )


def _either(words: Sequence[str]) -> str:
    """`a, b or c`."""
    return " or ".join([", ".join(words[:-1]), words[-1]] if len(words) > 1 else words)


def _unreached(host: Host, failure: HostFailure) -> Iterator[CheckResult]:
    sudo_failed = failure.cause.startswith("sudo")
    if sudo_failed:
        yield CheckResult(check="ssh", host=host.name, severity=CheckSeverity.OK, message="logged in")
    yield CheckResult(
        check="sudo" if sudo_failed else "ssh",
        host=host.name,
        severity=CheckSeverity.ERROR,
        message=f"{failure.cause}: {failure.message}",
        fix=failure.fix,
    )


def _host_findings(view: HostView) -> Iterator[CheckResult]:
    from mesosctl.inspection.check import addresses, firewall, host, mounts, network, proxy

    ssh = view.host.ssh
    yield view.ok("ssh", f"logged in as {ssh.user}")
    if view.facts.sudo_logs_input:
        yield view.warning(
            "sudo",
            "sudo records its input (log_input), so the keys and passwords that mesosctl sends end up in its log",
            f"add `Defaults:{ssh.user} !log_input` to sudoers, or protect that log (/var/log/sudo-io) like the keys",
        )
    else:
        yield view.ok("sudo", f"{ssh.user} becomes root with sudo" if ssh.sudo else f"{ssh.user} is root")
    yield from host.findings(view)
    yield from mounts.findings(view)
    yield from addresses.findings(view)
    yield from firewall.findings(view)
    yield from network.findings(view)
    yield from proxy.findings(view)
    yield from _certificates(view)


def _certificates(view: HostView) -> Iterator[CheckResult]:
    notices = certificate_expiry.notices(view.cluster, {view.host.name: view.facts.certificates})
    for notice in notices:
        yield (view.error if notice.expired else view.warning)("certificates", notice.message, notice.fix)
    if not view.facts.certificates:
        yield view.ok("certificates", "none installed")
    elif not notices:
        end = datetime.fromtimestamp(min(certificate.until for certificate in view.facts.certificates), UTC)
        yield view.ok("certificates", f"valid until {end:%Y-%m-%d}")
