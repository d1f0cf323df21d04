"""Checks that revoking an SSH key has worked: every host was reached, and none accepts a revoked key any more.

`keys.py` calls this module after `mesosctl keys revoke` and `keys rotate`. mesosctl deletes keys only from its own
marked blocks in authorized_keys files. A host may therefore still accept a key that somebody has copied elsewhere, and
such a host is reported as failed.
"""

from collections.abc import Sequence
from dataclasses import replace

from mesosctl.inspection.ssh_keys import KeyOccurrence, KeySearch, search_accounts
from mesosctl.model import Keys
from mesosctl.model.report import HostFailure, HostReport, Report
from mesosctl.operations.context import ClusterReader
from mesosctl.support.text import host_list, list_some
from mesosctl.tasks.record import members
from mesosctl.tasks.ssh.keys import extract_key, list_revoked_keys

# The ids of the failures, which `mesosctl explain` describes.
KEY_ACCEPTED = "key-accepted"
KEY_UNCHECKED = "key-unchecked"


def search_hosts(context: ClusterReader, new_keys: Keys) -> KeySearch:
    """Search all accounts on the selected hosts for the revoked keys."""
    with context.open_run() as run:
        return search_accounts(run, _format_revoked_keys(context, new_keys))


def confirm_revocation(context: ClusterReader, new_keys: Keys, report: Report) -> None:
    """Search the hosts for revoked keys, and add a failure to `report` for each host that may still accept such a key.

    A host also fails if some of its accounts could not be searched. So does a host that belongs to the cluster but is
    missing from the inventory, because that host was not contacted.
    """
    if report.interrupted:
        return

    updated_hosts = [host for host in context.limit.hosts if host.name not in report.failures]
    key_search = search_hosts(context.with_keys(new_keys).on(*updated_hosts), new_keys)
    revoked = {extract_key(line) for line in _format_revoked_keys(context, new_keys).splitlines()}
    accepted_by_host: dict[str, list[KeyOccurrence]] = {}
    for occurrence in key_search.places:
        if occurrence.is_accepted and occurrence.key in revoked:
            accepted_by_host.setdefault(occurrence.host, []).append(occurrence)

    for name in (host.name for host in updated_hosts):
        if name in accepted_by_host:
            report.hosts[name].failure = _make_still_accepted_failure(context, accepted_by_host[name])
        elif name in key_search.unsearched:
            report.hosts[name].failure = _make_unsearched_failure(key_search.unsearched[name])
        else:
            report.hosts[name].failure = key_search.failures.get(name)

    # On these hosts, sshd also gets keys from an AuthorizedKeysCommand. mesosctl cannot search the keys that the
    # command supplies, so the operator is asked to check them.
    for name, command in key_search.commands.items():
        report.hosts[name].notes.append(f"sshd also gets keys from {command}; check that it has no revoked one")
    _report_skipped_hosts(context, report)


def _format_revoked_keys(context: ClusterReader, new_keys: Keys) -> str:
    """Return the revoked public keys, one on each line."""
    return list_revoked_keys(replace(context.cluster, keys=new_keys))


def _make_still_accepted_failure(context: ClusterReader, occurrences: Sequence[KeyOccurrence]) -> HostFailure:
    where = dict.fromkeys(f"{occurrence.file}, for {occurrence.account}" for occurrence in occurrences)
    if not context.cluster.ssh_keys.manages_authorized_keys:
        return HostFailure(
            cause=KEY_ACCEPTED,
            message=f"a revoked key is still accepted: in {'; in '.join(where)}",
            fix="ssh_keys.authorized_keys is unmanaged, so remove the key with the tool that manages those files, and "
            "run this again",
        )
    return HostFailure(
        cause=KEY_ACCEPTED,
        message=f"a revoked key is still accepted outside mesosctl's blocks: in {'; in '.join(where)}",
        fix="delete those lines, which mesosctl did not write. `mesosctl keys show` lists the keys",
    )


def _make_unsearched_failure(accounts: Sequence[str]) -> HostFailure:
    return HostFailure(
        cause=KEY_UNCHECKED,
        message=f"the authorized keys of {list_some(accounts, 'accounts')} could not be read",
        fix="check that their home directories are available, and run this again",
    )


def _report_skipped_hosts(context: ClusterReader, report: Report) -> None:
    """Report the hosts that were not contacted, and therefore still accept the revoked keys.

    If --limit excludes some hosts, only print a warning, because the operator chose to skip them. Otherwise, compare
    the inventory with the list of members that the cluster itself keeps. A member that the inventory lacks is reported
    as failed, because the operator's inventory is then outdated.
    """
    if not context.selects_all_hosts:
        left_out = [host.name for host in context.cluster.hosts if host.name not in report.hosts]
        context.events.warn(f"warning: --limit left out {host_list(left_out, 60)}, where the revoked keys still work")
        return

    for member in members.find_unlisted(context.cluster, context.facts):
        failure = HostFailure(
            cause=KEY_UNCHECKED,
            message="belongs to the cluster but is not in this inventory, so it was not contacted",
            fix="run this again with the current inventory. If the host is gone: mesosctl remove HOST",
        )
        report.hosts.setdefault(member.name, HostReport(host=member.name, failure=failure))
