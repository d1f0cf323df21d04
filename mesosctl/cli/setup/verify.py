"""`mesosctl verify`: acceptance checks, on the screen, as JSON and as JUnit XML.

The JSON document: {"cluster": name, "ok": bool, "counts": {"held": n, "broken": n, "not-applicable": n},
"promises": [{"host": name or "cluster", "chapter": text, "test": name, "promise": text, "status": "held" | "broken" |
"not-applicable", "message": text, "seconds": number}], "failures": {NAME: {"cause": id, "message": text,
"fix": text}}}.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import asdict
from functools import partial
from pathlib import Path

import click

from mesosctl.cli.common import RunOptions, inventory_option, limit_option, output_option, parallel_option
from mesosctl.cli.output.display import lively
from mesosctl.cli.screen import echo, render
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode, MesosctlError, UsageError
from mesosctl.model import Role
from mesosctl.verify.results import (
    FAILED,
    NOT_APPLICABLE,
    PASSED,
    VerifyResult,
    count_by_status,
    have_passed,
    outcomes_of,
    write_junit,
)

MARKS = {
    PASSED: click.style("ok", fg="green"),
    FAILED: click.style("failed", fg="red"),
    NOT_APPLICABLE: click.style("n/a", fg="bright_black"),
}
WORDS = {PASSED: "passed", FAILED: "failed", NOT_APPLICABLE: "not applicable"}


@click.command(short_help="Run acceptance checks on the hosts and the cluster.")
@inventory_option
@click.option(
    "--role",
    type=click.Choice([*(str(role) for role in Role), "slave"]),
    help="Only the checks for hosts with this role.",
)
@click.option(
    "-k",
    "words",
    default="",
    metavar="EXPRESSION",
    help="Only checks whose name, module or host matches, like pytest's -k: 'proxy and not git'.",
)
@click.option(
    "--suite",
    "folders",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    metavar="DIR",
    multiple=True,
    help="Also run the tests in this folder (docs/ansible.md). Repeatable.",
)
@limit_option
@click.option("--junit", type=click.Path(dir_okay=False, path_type=Path), metavar="FILE", help="Also write JUnit XML.")
@parallel_option
@click.option("--ask-password", "ask_login", is_flag=True, help="Prompt for the hosts' login password.")
@click.option("-K", "--ask-sudo-password", "ask_sudo", is_flag=True, help="Prompt for the hosts' sudo password.")
@output_option
@click.option("-v", "--verbose", is_flag=True, help="Also list the checks that pass.")
def verify(
    inventory: Path, role: str | None, words: str, folders: tuple[Path, ...], junit: Path | None, **given: object
) -> ExitCode:
    """Run acceptance checks on the hosts and the cluster.

    A testinfra suite checks each host over SSH, and the cluster as a whole unless --limit excludes hosts: files, modes
    and owners, services, the proxy settings of every tool, SELinux, ZooKeeper's quorum, one leading master, registered
    agents, a leading Marathon. Runs a short-lived task on each agent, and changes nothing else. Exits with 0 if all
    checks pass, with 1 if one fails or a host cannot be reached.
    """
    options = RunOptions(**given)  # type: ignore[arg-type]
    if junit and not junit.absolute().parent.is_dir():
        raise UsageError(f"--junit: the folder {junit.parent} does not exist")
    session = Session(inventory, options)
    session.catch_up()
    findings = _look(session, Role.AGENT if role == "slave" else Role(role) if role else None, words, folders)
    if not findings:
        raise MesosctlError(
            "no check matches the selection", fix="widen --limit, --role or -k; mesosctl verify -v lists all"
        )
    show = partial(_show, session.cluster.name, verbose=options.verbose)
    render(findings, options.output, text=show, document=partial(_document, session.cluster.name))
    if junit:
        write_junit(junit, session.cluster.name, findings)
    return ExitCode.OK if have_passed(findings) else ExitCode.FAILED


def _look(session: Session, role: Role | None, words: str, folders: tuple[Path, ...]) -> list[VerifyResult]:
    """The findings in the inventory's order, the cluster's last; progress is shown on a terminal."""
    from mesosctl.verify.run import Selection, run

    session.ask_for_logins()
    hosts = tuple(session.limit.hosts)
    order = {host.name: index for index, host in enumerate(hosts)}
    findings: list[VerifyResult] = []

    def tell(finding: VerifyResult) -> None:
        findings.append(finding)
        progress.update(1)

    with click.progressbar(
        length=len(hosts) + 1,
        label=f"verify {session.cluster.name}",
        file=sys.stderr,
        hidden=not lively(sys.stderr),
    ) as progress:
        run(session.cluster, Selection(hosts, role, words, folders), parallel=session.options.parallel, tell=tell)
    if session.cluster.mesos.tls:
        session.look_at_certificates()  # the checks have run in other processes
    return sorted(findings, key=lambda finding: order.get(finding.host, len(order)))


def _document(cluster: str, findings: Sequence[VerifyResult]) -> dict[str, object]:
    return {
        "cluster": cluster,
        "ok": have_passed(findings),
        "counts": count_by_status(findings),
        "promises": [asdict(check) for check in outcomes_of(findings)],
        "failures": {finding.host: asdict(finding.failure) for finding in findings if finding.failure},
    }


def _show(cluster: str, findings: Sequence[VerifyResult], *, verbose: bool) -> None:
    """Prints the failed checks of each host, or all checks, and then the verdict."""
    width = max(len(finding.host) for finding in findings)
    for finding in findings:
        _show_place(finding, width, verbose=verbose)
    counts = count_by_status(findings)
    verdict = click.style("passed", fg="green", bold=True)
    counted = ", ".join(f"{counts[status]} {word}" for status, word in WORDS.items())
    unasked = sum(bool(finding.failure) for finding in findings)
    if unasked:
        verdict = click.style("unknown", fg="yellow", bold=True)
        counted += f", {unasked} not checked"
    if counts[FAILED]:
        verdict = click.style("failed", fg="red", bold=True)
    echo(f"\nverify {cluster}: {verdict}; {counted}")
    if counts[FAILED]:
        echo("→ `mesosctl plan` shows what bootstrap would fix, `mesosctl status` what start-cluster would start")


def _show_place(finding: VerifyResult, width: int, *, verbose: bool) -> None:
    counts = count_by_status([finding])
    said = f"{counts[PASSED]} of {counts[PASSED] + counts[FAILED]} checks passed"
    if finding.failure:
        said = click.style(f"not checked: {finding.failure.message}", fg="red")
    elif counts[FAILED]:
        said = click.style(said, fg="red")
    echo(f"{finding.host:<{width}}  {said}")
    if finding.failure and finding.failure.fix:
        echo(f"{'':<{width}}  → {finding.failure.fix}")
    for check in finding.outcomes:
        if verbose or check.status == FAILED:
            tail = f": {check.message}" if check.message else ""
            echo(f"{'':<{width}}  {MARKS[check.status]}  {check.chapter}: {check.promise}{tail}  [{check.test}]")
