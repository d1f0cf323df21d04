"""Tests the certificates that the operator supplies: `mesos.tls`, a keystore for Marathon, and `browser_certificate`.

A new or changed certificate that does not work is refused. One that is already installed only causes a warning, because
the run does not make it worse, and may be needed for something else.
"""

import hashlib
from collections.abc import Iterator, Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem, Severity
from mesosctl.security.certificates import find_top_issuer, read_chain
from mesosctl.tasks.marathon import browser_certificate, own_keystore
from mesosctl.tasks.mesos.python import has_own_marathon
from mesosctl.tasks.safety_checks.check import SurveyedRun
lazy from mesosctl.security.handshake import find_rejection, try_handshake
lazy from mesosctl.shared.keystore import format_chain


def find_refusals(survey: SurveyedRun) -> Iterator[Problem]:
    problems = _test_certificates(survey.cluster, survey.facts, survey.all_facts)
    yield from (problem for problem in problems if problem.severity is Severity.ERROR)

    marathons = [host for host in survey.hosts if host.has(Role.MARATHON) and host.name in survey.facts]
    if survey.cluster.browser_certificate and (unfit := [host for host in marathons if _lacks_feature(survey, host)]):
        yield Problem(
            "browser-certificate",
            tuple(host.name for host in unfit),
            "its Marathon cannot use browser_certificate, which needs the bundled Marathon",
            "remove that key",
        )


def find_warnings(cluster: Cluster, facts: Mapping[str, Facts]) -> list[Problem]:
    return [problem for problem in _test_certificates(cluster, facts, facts) if problem.severity is Severity.WARNING]


def _lacks_feature(survey: SurveyedRun, host: Host) -> bool:
    """Return whether the Marathon that the host has after the run cannot use `browser_certificate`."""
    cluster, facts = survey.cluster, survey.facts[host.name]
    keeps_program = has_own_marathon(cluster, host, facts) or (facts.mesos.marathon and not survey.installs_software)
    return bool(keeps_program) and not facts.tls.supports_browser_certificate


def _test_certificates(cluster: Cluster, facts: Mapping[str, Facts], all_facts: Mapping[str, Facts]) -> list[Problem]:
    """Return the refusals and warnings for the hosts in `facts`. Hosts with the same problem share one."""
    hosts_by_problem: dict[Problem, list[str]] = {}
    for host in (host for host in cluster.hosts if host.name in facts):
        problems = []
        if host.certificate and not cluster.secure:
            problems.append(_test_mesos_tls(cluster, host, facts[host.name]))
        if host.has(Role.MARATHON) and cluster.own_keystore:
            problems.append(_test_keystore(cluster, host, facts[host.name]))
        if host.has(Role.MARATHON) and browser_certificate.get_pem(cluster):
            problems.append(_test_browser_certificate(cluster, all_facts))
        for problem in filter(None, problems):
            hosts_by_problem.setdefault(problem, []).append(host.name)
    return [replace(problem, hosts=tuple(names)) for problem, names in hosts_by_problem.items()]


def _make_problem(subject: str, reason: str, fix: str, *, is_installed: bool) -> Problem | None:
    if not reason:
        return None
    if is_installed:
        text = f"{subject} does not work: {reason}"
        return Problem("certificates", (), text, fix, title="invalid certificate", severity=Severity.WARNING)
    return Problem("certificate-rejected", (), f"{subject} would not work: {reason}", fix, may_be_accepted=True)


def _test_mesos_tls(cluster: Cluster, host: Host, facts: Facts) -> Problem | None:
    if not (cluster.mesos.tls and host.key and host.key.value):
        return None
    cas = cluster.mesos.tls.ca or ""
    is_served = host.roles & {Role.MASTER, Role.AGENT} or (cluster.marathon.https_only and not cluster.own_keystore)
    files = (host.certificate + host.key.value + cas).encode().translate(None, b" \t\r\n")
    return _make_problem(
        "its certificate of mesos.tls",
        find_rejection(host.certificate, host.key.value, name=host.address, trusted=cas if is_served else ""),
        "each host's file needs a current certificate for its address and key, followed by "
        "the intermediate certificates that lead to mesos.tls.ca",
        is_installed=facts.tls.mesos_digest == hashlib.sha256(files).hexdigest(),
    )


def _test_keystore(cluster: Cluster, host: Host, facts: Facts) -> Problem | None:
    try:
        server = own_keystore.load(cluster, facts).create_context()
    except (OSError, ValueError) as error:
        # Java reads more formats than mesosctl. And a new host may get its keystore after `bootstrap`.
        has_started = facts.mesos.marathon and facts.mesos.marathon.started
        if has_own_marathon(cluster, host, facts) or not (facts.tls.keystore or has_started):
            return None
        reason = str(error)
    else:
        rejection = try_handshake(server, name=host.address, trusted=own_keystore.get_trusted_cas(cluster))
        reason = rejection and f"the cluster's own clients reject its certificate ({rejection})"

    fix = (
        "remove ssl_keystore_path and ssl_keystore_password from marathon.flags, and give browsers your certificate "
        "with browser_certificate"
        if cluster.secure
        else "correct the keystore or its password. A secured cluster needs no keystore, but only browser_certificate"
    )
    return _make_problem(
        f"Marathon's keystore {cluster.own_keystore}",
        reason,
        f"{fix} (see `mesosctl explain docs/security.md#use-your-companys-certificate`)",
        is_installed=own_keystore.is_installed(cluster, facts),
    )


def _test_browser_certificate(cluster: Cluster, facts: Mapping[str, Facts]) -> Problem | None:
    """Test the certificate with a client that trusts the top of its chain, because the company's root is unknown."""
    file = browser_certificate.format_file(cluster)
    chain, names = read_chain(file), browser_certificate.read_names(file)
    if not names:
        return None
    installed = [read_chain(host_facts.tls.browser_file) for host_facts in facts.values()]
    # OpenSSL checks nothing above the first certificate that it trusts.
    top = find_top_issuer(chain)
    trusted = format_chain(link for link in chain if link.issuer == top)
    reason = find_rejection(format_chain(chain), file, name=names[0], trusted=trusted)

    # The inventory's check cannot tell whether a missing issuer is a root, but the installed chain can.
    intermediates = {link.subject for links in installed for link in links[1:] if link.subject != link.issuer}
    if top in intermediates - {link.subject for link in chain}:
        reason = f"it lacks the intermediate certificate {top.rfc4514_string()}"

    fix = "put a current server certificate, its intermediate certificates and its key into the file"
    return _make_problem("browser_certificate", reason, fix, is_installed=chain in installed)
