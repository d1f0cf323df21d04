"""Checks that a host still accepts SSH logins after its packages have changed.

An upgraded library can break sshd while mesosctl's existing connection keeps working. So after a package change,
mesosctl tries a new login while the existing connection is still open. If the new login fails, the host has "lost its
login", and no packages are changed on any further host.

Hosts are changed in parallel, so a bad upgrade could still break many hosts at once. To prevent that, one host goes
first, and similar hosts wait until the first host has passed this check.
"""

import secrets
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress

from mesosctl.engine.run import Run
from mesosctl.facts.extras import Extra
from mesosctl.model import Host
from mesosctl.model.report import Status
from mesosctl.resources.program import assemble_program
from mesosctl.resources.types import Packages, PackageVersions, Resource, Updates
from mesosctl.transport import TransportError
from mesosctl.transport.pool import connect_anew

LOGIN_LOST = "login-lost"
PROGRAM_TIMEOUT = 60.0


def split_into_waves(run: Run, hosts: Sequence[Host], resources: Mapping[str, Sequence[Resource]]) -> list[list[Host]]:
    """Split the hosts into one or two groups, called waves, which are changed one after the other.

    A host goes into the second wave if installing its packages may upgrade libraries, and a similar host is already in
    the first wave. Hosts are similar if they have the same OS version and expect the same upgrades. `resources` is
    keyed by host name.
    """
    first: list[Host] = []
    waiting: list[Host] = []
    seen_os_and_upgrades: set[object] = set()

    for host in hosts:
        has_packages = bool(_select_package_resources(resources[host.name]))
        facts = run.facts.get(host.name) if has_packages else None
        # `facts.packages` predicts which packages the installation would upgrade. This prediction is gathered only on
        # request, and `Extra.PACKAGES.is_in` says whether it is there. A host without a prediction does not wait.
        if not facts or not Extra.PACKAGES.is_in(facts):
            first.append(host)
            continue

        # `unforeseen` has the packages whose effects could not be predicted. They are a risk only on the RHEL family.
        # Debian's packages declare which library versions they work with, so on Debian only a predicted upgrade is a
        # risk.
        is_at_risk = facts.packages.upgraded or (facts.family == "redhat" and facts.packages.unforeseen)
        os_and_upgrades = (facts.os_id, facts.os_version, facts.packages.upgraded, facts.packages.unforeseen)
        if is_at_risk and os_and_upgrades in seen_os_and_upgrades:
            waiting.append(host)
        else:
            first.append(host)
        seen_os_and_upgrades.add(os_and_upgrades)

    return [first, waiting] if waiting else [first]


@contextmanager
def guard_ssh_login(run: Run, host: Host, stage: str, resources: Sequence[Resource]) -> Iterator[None]:
    """Wrap the code that applies `resources` to a host, and test a new SSH login afterwards if packages have changed.

    Raises TransportError if the new login fails. If another host has already lost its login and packages would change
    here, TransportError is raised before the wrapped code runs.
    """
    packages = _select_package_resources(resources)
    if not packages:
        yield
        return

    _refuse_if_another_host_lost_login(run, host, packages)
    # The wrapped code appends its results to this list.
    results = run.stage_report(host, stage).results
    package_ids = {item.id for item in packages}
    try:
        yield
    except TransportError as error:
        # A failed installation may have upgraded some packages, so the login is tested after a failure too. If no
        # resource is reported as failed, the error is about the connection or the lock, and is simply passed on.
        touched_packages = any(
            result.resource in package_ids and result.status in (Status.CHANGED, Status.FAILED) for result in results
        )
        if touched_packages and any(result.status is Status.FAILED for result in results):
            _test_new_login(run, host, f"\nThe stage also failed: {error.what}")
        raise

    if any(result.resource in package_ids and result.status is Status.CHANGED for result in results):
        _test_new_login(run, host)


def _select_package_resources(resources: Sequence[Resource]) -> list[Resource]:
    return [item for item in resources if isinstance(item, Packages | PackageVersions | Updates)]


def _refuse_if_another_host_lost_login(run: Run, host: Host, packages: Sequence[Resource]) -> None:
    """Raise TransportError if another host has lost its login, and a dry run shows that packages would change here."""
    broken_host = next((name for name, failure in run.report.failures.items() if failure.cause == LOGIN_LOST), "")
    if broken_host and any(result.status is Status.PENDING for result in run.dry_run(host, packages).results.values()):
        raise TransportError(
            "held-back",
            f"no packages were changed, because {broken_host} has refused SSH logins since its packages were changed",
            host=host.name,
            fix=f"repair {broken_host}, and apply the same remedy here before you run this again",
        )


def _test_new_login(run: Run, host: Host, error_suffix: str = "") -> None:
    """Open a new SSH connection and run an empty program. If that fails, raise an error with advice for the repair."""
    try:
        connection = connect_anew(run.transport, host)
        try:
            connection.run(
                assemble_program([], nonce=secrets.token_hex(8), write=False),
                lambda line: None,
                timeout=PROGRAM_TIMEOUT,
            )
        finally:
            connection.close()
    except TransportError as error:
        if error.cause == "interrupted":
            raise

        facts = run.facts.get(host.name)
        upgrade = "apt-get install openssh-server" if facts and facts.family == "debian" else "dnf upgrade 'openssh*'"
        self_test = _run_sshd_self_test(run, host)
        raise TransportError(
            LOGIN_LOST,
            f"a new SSH login fails since packages were changed: {error.what}{self_test}{error_suffix}",
            host=host.name,
            fix=f"keep any open SSH session to this host. There, or on its console, run `sshd -t`, `{upgrade}` and "
            "`systemctl restart sshd`. Do not run this again until you can log in: it could lock you out of other "
            "hosts too",
        ) from None


def _run_sshd_self_test(run: Run, host: Host) -> str:
    """Run `sshd -t` over the connection that is still open, and return its error message, or "" if it succeeds."""
    with suppress(TransportError):
        result = run.connection(host).run("PATH=$PATH:/usr/sbin; sshd -t\n", lambda line: None, timeout=PROGRAM_TIMEOUT)
        if result.exit_status:
            return f"\nsshd -t: {result.errors.strip()}"
    return ""
