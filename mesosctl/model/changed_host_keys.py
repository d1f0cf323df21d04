"""The advice that mesosctl gives when a host's SSH host key differs from the stored one.

If that happens on several hosts, for example because they were reinstalled together, their failures are joined. The
operator then sees one message, with one command for all of them.
"""

from collections.abc import Iterable

from mesosctl.model.report import HostFailure, Report
from mesosctl.support.text import host_ranges


def format_replace_command(names: Iterable[str]) -> str:
    return f"mesosctl hosts trust --replace {','.join(host_ranges(list(names)))}"


def make_advice(name: str) -> str:
    """Return the advice for one host. It applies only if the expected key is not written in the inventory itself."""
    return (
        "someone may be intercepting the connection, or the host was reinstalled: ask its owner, "
        f"compare the fingerprint, then: {format_replace_command([name])}"
    )


def join_failures(report: Report) -> None:
    """Give all hosts that failed with the advice of `make_advice` one shared failure, which is shown once."""
    names = [name for name, failure in report.failures.items() if failure.fix == make_advice(name)]
    if len(names) < 2:
        return

    shared = HostFailure(
        cause="host-key-changed",
        message="the host key has CHANGED: it is not the stored one",
        fix="someone may be intercepting the connections, or the hosts were reinstalled: ask their owner. To compare "
        f"the new fingerprints and store them, run: {format_replace_command(names)}",
    )
    for name in names:
        report.hosts[name].failure = shared
