"""Implements `mesosctl init --from`, which writes the inventory of a cluster that was set up without mesosctl.

There are two steps, both in the package `mesosctl.takeover`. The first step "surveys" each host, which means reading
the host's configuration over SSH. The second step drafts the inventory from the surveys. This module runs the steps,
and tells the operator what was found and what to do next.
"""

from collections.abc import Sequence
from functools import partial
from pathlib import Path

from mesosctl.cli.common import RunOptions
from mesosctl.cli.output import summary
from mesosctl.cli.output.display import watch
from mesosctl.cli.output.summary import choose_exit_code
from mesosctl.cli.screen import echo
from mesosctl.cli.session import ask_passwords
from mesosctl.errors import ExitCode
from mesosctl.inventory.initial import GivenHost, expand_ranges, parse_given_hosts, refuse_existing, write_new
from mesosctl.inventory.load import load_inventory
from mesosctl.support.text import host_list
from mesosctl.takeover import cluster as takeover
from mesosctl.takeover import inventory
from mesosctl.takeover.draft import Draft
from mesosctl.takeover.first_contact import make_provisional_cluster, store_keys, survey_hosts


def take_over(
    hosts: Sequence[str], name: str | None, key_file: Path | None, output: str, options: RunOptions
) -> ExitCode:
    """Read the hosts' configuration, write an inventory that describes it, and report what the inventory leaves out.

    `hosts` are the command's arguments. `name` is the cluster's name, if the operator gave one. `output` is the file to
    write, or `-` for standard output. Nothing on the hosts is changed.
    """
    path = Path(output)
    if output != "-":
        refuse_existing(path)

    arguments = expand_ranges(hosts)
    given_hosts = parse_given_hosts(arguments)
    # The SSH code takes its settings from a cluster object. There is no inventory yet, so make a minimal cluster from
    # the given hosts.
    cluster = make_provisional_cluster(name or "mesos", given_hosts, key_file, path)
    ask_passwords(options)
    with watch("init", [host.name for host in cluster.hosts], [], options, quiet=True) as listener:
        surveys, report = survey_hosts(cluster, listener)
    if report.failed or report.interrupted:
        summary.show_summary(report, options)
        return choose_exit_code(report)

    # An argument of the form NAME=ADDRESS means that the operator has chosen the host's name.
    surveyed_hosts = [
        takeover.SurveyedHost(given_host, has_chosen_name="=" in argument, survey=surveys[given_host.name])
        for given_host, argument in zip(given_hosts, arguments, strict=True)
    ]
    draft, unread_hosts = takeover.draft_inventory(surveyed_hosts, name, key_file)
    text = inventory.format_draft(draft, unread_hosts, path)
    if output == "-":
        echo(text, nl=False)
        _show_findings(draft, unread_hosts, given_hosts, written="")
        return ExitCode.OK

    write_new(path, text)
    _show_findings(draft, unread_hosts, given_hosts, written=output)

    # Copy the SSH host keys that this machine already trusts to the new cluster's known_hosts. For any other host, the
    # operator must confirm the key.
    written_cluster = load_inventory(path, require_secrets=False)
    if untrusted := store_keys(written_cluster, unsurveyed={other.name for other in unread_hosts}):
        echo(f"\nThe host keys of {host_list(untrusted, 60)} are not known.\nfirst: mesosctl hosts trust {output}")
    echo(f"\nnext: mesosctl plan {output} --accept zookeeper-foreign --accept mesos-foreign")
    return ExitCode.OK


def _show_findings(
    draft: Draft, unread_hosts: Sequence[takeover.UnsurveyedHost], given_hosts: Sequence[GivenHost], written: str
) -> None:
    """Print the hosts that were found, the settings that the inventory leaves out, and the secrets to provide.

    `unread_hosts` belong to the cluster, but were not read because they were not on the command line. `written` is the
    name of the new inventory file, or "" if the inventory was printed to standard output. In that case, this function
    prints to standard error.
    """
    show = partial(echo, err=not written)

    show(f"{written} written:" if written else "found:")
    for name, settings in draft.hosts.items():
        show(f"  {name} ({settings['address']}): {', '.join(settings['roles'])}")

    if unread_hosts:
        show("\nThese hosts belong to the cluster and were not read; their roles are as the other hosts report them:")
        for other in unread_hosts:
            show(f"  {other.name} ({other.address})")
        all_addresses = " ".join(
            [*(target.address for target in given_hosts), *(other.address for other in unread_hosts)]
        )
        show(f"To read them too: mesosctl init --from {all_addresses} --output ANOTHER_FILE")

    # A remark describes a setting that was found on a host, but that the inventory does not express.
    if draft.remarks:
        show("\nOn the hosts, but not in the inventory:")
        for remark in draft.remark_lines:
            show(f"  - {remark}")

    if draft.secrets:
        show("\nSecrets are not written to the inventory. Set these variables first:")
        for secret in draft.secrets.values():
            show(f"  {secret.variable}: {secret.what}")
