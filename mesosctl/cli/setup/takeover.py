"""`mesosctl init --from`: the inventory of a cluster that was set up by hand."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

import click

from mesosctl.cli.common import RunOptions
from mesosctl.cli.output import summary
from mesosctl.cli.output.display import watch
from mesosctl.cli.session import ask_passwords, exit_code
from mesosctl.engine.run import Run
from mesosctl.errors import ExitCode, RefusedError
from mesosctl.inventory.initial import GivenHost, expanded, initial, refuse_existing, targets, write_new
from mesosctl.inventory.load import load_inventory, read_bytes
from mesosctl.model import Cluster
from mesosctl.model.report import HostFailure, Report
from mesosctl.support.text import host_list
from mesosctl.takeover import cluster as takeover
from mesosctl.takeover import inventory
from mesosctl.takeover.draft import Draft
from mesosctl.takeover.survey import Survey, survey
from mesosctl.transport.host_key_scan import State, listed, scan, store
from mesosctl.transport.ssh import SshTransport


def take_over(
    hosts: Sequence[str], name: str | None, key_file: Path | None, output: str, options: RunOptions
) -> ExitCode:
    """Read the hosts, write the inventory, and say what it leaves out. Changes nothing on the hosts."""
    path = Path(output)
    if output != "-":
        refuse_existing(path)
    given = targets(expanded(hosts))
    surveys, report = _survey(_cluster(name or "mesos", given, key_file, path, options), options)
    if report.failed or report.interrupted:
        summary.show(report, options)
        return exit_code(report)
    read = [
        takeover.Read(target, "=" in argument, surveys[target.name])
        for target, argument in zip(given, hosts, strict=True)
    ]
    draft, others = takeover.describe(read, name, key_file)
    text = inventory.text(draft, others, path)
    if output == "-":
        click.echo(text, nl=False)
        _tell(draft, others, given, "")
        return ExitCode.OK
    write_new(path, text)
    _tell(draft, others, given, output)
    if unknown := _store_keys(load_inventory(path, require_secrets=False), {other.name for other in others}):
        click.echo(f"\nThe host keys of {host_list(unknown, 60)} are not known.\nfirst: mesosctl hosts trust {output}")
    click.echo(f"\nnext: mesosctl plan {output} --accept zookeeper-foreign --accept mesos-foreign")
    return ExitCode.OK


def _store_keys(cluster: Cluster, unread: Collection[str]) -> list[str]:
    """Store the host keys that this user or machine knows, as `hosts trust` does: they are installed on the hosts.

    Returns the names of the hosts whose keys are not known. Those that were not read are not contacted.
    """
    findings = scan(cluster, [host for host in cluster.hosts if host.name not in unread])
    store(cluster, [finding for finding in findings if finding.state is State.KNOWN and not finding.pinned])
    others = listed(cluster, [host for host in cluster.hosts if host.name in unread])
    unknown = [finding.host for finding in findings if finding.state is not State.KNOWN]
    return [*unknown, *(finding.host for finding in others if not finding.stored)]


def _cluster(name: str, given: Sequence[GivenHost], key_file: Path | None, path: Path, options: RunOptions) -> Cluster:
    """The cluster of the new inventory, to connect to its hosts."""
    loaded = read_bytes(initial(name, given, key_file=key_file).encode(), path, require_secrets=False)
    if loaded.cluster is None:
        raise RefusedError("; ".join(problem.message for problem in loaded.errors))
    ask_passwords(options)
    return loaded.cluster


def _survey(cluster: Cluster, options: RunOptions) -> tuple[Mapping[str, Survey], Report]:
    names = [host.name for host in cluster.hosts]
    surveys: dict[str, Survey] = {}
    with watch("init", names, [], options, quiet=True) as listener:
        run = Run(cluster, SshTransport(cluster), action="init", listener=listener)
        try:
            with run:
                surveys = survey(run)
        except KeyboardInterrupt:
            run.report.interrupted = True
    for host in run.report.hosts.values():
        if host.failure and host.failure.cause == "host-key-unknown":
            fix = "log in once with ssh, and compare the fingerprint that it shows; then run this again"
            host.failure = HostFailure(cause=host.failure.cause, message=host.failure.message, fix=fix)
    return surveys, run.report


def _tell(draft: Draft, others: Sequence[takeover.Other], given: Sequence[GivenHost], written: str) -> None:
    """Print what was found, and what the operator has to provide or know. `written` is the inventory's file, or "" if
    the inventory was printed; the notes then go to standard error."""

    def say(text: str) -> None:
        click.echo(text, err=not written)

    say(f"{written} written:" if written else "found:")
    for name, keys in draft.hosts.items():
        say(f"  {name} ({keys['address']}): {', '.join(keys['roles'])}")
    if others:
        say("\nThese hosts belong to the cluster and were not read; their roles are as the other hosts report them:")
        for other in others:
            say(f"  {other.name} ({other.address})")
        every = " ".join([*(target.address for target in given), *(other.address for other in others)])
        say(f"To read them too: mesosctl init --from {every} --output ANOTHER_FILE")
    if draft.remarks:
        say("\nOn the hosts, but not in the inventory:")
        for remark in draft.grouped:
            say(f"  - {remark}")
    if draft.secrets:
        say("\nSecrets are not written to the inventory. Set these variables first:")
        for needed in draft.secrets.values():
            say(f"  {needed.variable}: {needed.what}")
