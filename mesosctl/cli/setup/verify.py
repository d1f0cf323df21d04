"""The command `mesosctl verify`, which checks that an installed cluster works, and reports as text, JSON or JUnit XML.

The checks themselves are in `mesosctl.verify`.

The JSON output calls a check a "promise". A promise is "held" if the check passed, and "broken" if it failed:

    {"cluster": name, "ok": bool,
     "counts": {"held": n, "broken": n, "not-applicable": n},
     "promises": [{"host": name or "cluster", "chapter": text, "test": name, "promise": text,
                   "status": "held" | "broken" | "not-applicable", "message": text, "seconds": number,
                   "details": text}],
     "failures": {NAME: {"cause": id, "message": text, "fix": text}},
     "not_checked": [{"chapter": text, "reason": text, "hosts": [name]}]}
"""

import sys
from collections.abc import Sequence
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Any

import click

from mesosctl.cli.common import RunOptions, inventory_option, limit_option, output_option, parallel_option
from mesosctl.cli.output.failures import FailureGroup, format_differences, group_failures
from mesosctl.cli.screen import can_draw_live, echo, render
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode, MesosctlError, Severity, UsageError
from mesosctl.model import Role
from mesosctl.settings.problem import InvalidInventory
from mesosctl.support.text import host_list, printable
from mesosctl.verify.junit import write_junit, write_unfinished_junit
from mesosctl.verify.results import (
    FAILED,
    NOT_APPLICABLE,
    PASSED,
    Omission,
    VerifyResult,
    count_by_status,
    has_shipped_check_failed,
    have_passed,
    list_outcomes,
)
lazy from mesosctl.verify import run
lazy from mesosctl.verify.run import Selection

MARKS = {
    PASSED: click.style("ok", fg="green"),
    FAILED: click.style("failed", fg="red"),
    NOT_APPLICABLE: click.style("n/a", fg="bright_black"),
}
WORDS = {PASSED: "passed", FAILED: "failed", NOT_APPLICABLE: "not applicable"}


class VerifyCommand(click.Command):
    """A click command that always overwrites the JUnit report, even if the command fails before any check has run.

    Otherwise a CI system could take the report of an earlier run for the current result.
    """

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        # Overwrite the report before parsing, because the parser stops at the first mistyped option.
        is_help_or_completion = ctx.resilient_parsing or not set(args).isdisjoint(ctx.help_option_names)
        if not is_help_or_completion and (junit := _find_junit_path(args)):
            write_unfinished_junit(junit, "verify stopped before it had results; see its output")
        return super().parse_args(ctx, args)

    def invoke(self, ctx: click.Context) -> Any:
        try:
            return super().invoke(ctx)
        except MesosctlError as error:
            if junit := ctx.params["junit"]:
                write_unfinished_junit(junit, _summarize_error(error))
            raise


def _summarize_error(error: MesosctlError) -> str:
    """Return an error as one line for the report, without the lines of the inventory, which may contain a secret."""
    if not isinstance(error, InvalidInventory):
        return error.what.partition("\n")[0].removesuffix(":")
    errors = (problem for problem in error.problems if problem.severity is Severity.ERROR)
    return "the inventory is invalid: " + "; ".join(problem.summary for problem in errors)


def _find_junit_path(arguments: Sequence[str]) -> Path | None:
    """Return the value of --junit from the unparsed arguments, or None if there is none."""
    path = ""
    next_arguments = [*arguments[1:], ""]
    for argument, following in zip(arguments, next_arguments, strict=False):
        if argument == "--junit" and not following.startswith("-"):
            path = following
        elif argument.startswith("--junit="):
            path = argument.removeprefix("--junit=")
    return Path(path) if path else None


@click.command(cls=VerifyCommand, short_help="Test that the hosts and the cluster are set up correctly.")
@inventory_option
@click.option(
    "--role",
    type=click.Choice([*(str(role) for role in Role), "slave"]),
    help="Run only the checks for hosts with this role.",
)
@click.option(
    "-k",
    "words",
    default="",
    metavar="EXPRESSION",
    help="Run only the checks whose name, module or host matches, such as 'proxy and not git'. The syntax is that "
    "of pytest's -k.",
)
@click.option(
    "--suite",
    "folders",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    metavar="DIR",
    multiple=True,
    help="Also run your own tests in this directory. See `mesosctl explain docs/verify.md`. Repeatable.",
)
@limit_option
@click.option(
    "--junit",
    type=click.Path(dir_okay=False, path_type=Path),
    metavar="FILE",
    help="Also write the results to this file, as JUnit XML.",
)
@parallel_option
@click.option("--ask-password", "ask_login", is_flag=True, help="Prompt for the SSH password of the hosts.")
@click.option("-K", "--ask-sudo-password", "ask_sudo", is_flag=True, help="Prompt for the sudo password of the hosts.")
@output_option
@click.option("-v", "--verbose", is_flag=True, help="Also list the checks that pass.")
def verify(
    inventory: Path, role: str | None, words: str, folders: tuple[Path, ...], junit: Path | None, **run_options: object
) -> ExitCode:
    """Test that the hosts and the cluster are set up correctly.

    Run it after an installation or a change. It starts a short test task and a container on each agent, and changes
    nothing else.

    On each host, a testinfra suite checks files and their modes and owners, services, every tool's proxy settings, and
    SELinux. Each file that mesosctl manages is compared with the inventory, as in `mesosctl plan`.

    For the cluster as a whole, it checks that ZooKeeper has a quorum, that one master and one Marathon lead, and that
    the agents are registered. These checks are skipped if --limit excludes hosts. The report also lists the chapters of
    the install guide that were not checked.

    Exits with 0 if all checks pass, and with 1 if a check fails or a host cannot be reached.

    \b
    Examples:
      mesosctl verify
      mesosctl verify --role agent --junit report.xml
    """
    options = RunOptions(**run_options)  # type: ignore[arg-type]
    if junit and not junit.absolute().parent.is_dir():
        raise UsageError(f"--junit: the folder {junit.parent} does not exist")

    session = Session(inventory, options, uses_proxy=False, copies_secrets=False)
    selected_role: Role | None = None
    if role:
        selected_role = Role.AGENT if role == "slave" else Role(role)
    results, omissions = _run_checks(session, selected_role, words, folders)
    if not results:
        raise MesosctlError(
            "no check matches the selection", fix="widen --limit, --role or -k; mesosctl verify -v lists all"
        )

    # Write the JUnit report before printing. If standard output is a closed pipe, the attempt to print ends the
    # command.
    name = session.cluster.name
    if junit:
        write_junit(junit, name, results, omissions)
    show = partial(_print_report, name, omissions, verbose=options.verbose)
    render(results, options.output, text=show, document=partial(_make_document, name, omissions))
    return ExitCode.OK if have_passed(results) else ExitCode.FAILED


def _run_checks(
    session: Session, role: Role | None, keyword_expression: str, folders: tuple[Path, ...]
) -> tuple[list[VerifyResult], list[Omission]]:
    """Run the selected checks with a progress bar. Return the results, and the chapters that were not checked.

    `keyword_expression` is the value of -k, and `folders` are the values of --suite. The results are in the inventory's
    order of hosts, and the result for the whole cluster comes last.
    """
    # Fetch the changes that other operators have made to the cluster from their own machines.
    server_facts = session.catch_up_with_facts()
    # Ask for all SSH and sudo passwords now, because the progress bar would overwrite a prompt.
    session.ask_for_logins()
    hosts = tuple(session.limit.hosts)
    order = {host.name: index for index, host in enumerate(hosts)}
    results: list[VerifyResult] = []

    def record_result(result: VerifyResult) -> None:
        results.append(result)
        progress.update(1)

    with click.progressbar(
        # There is a result for each host, and one for the cluster.
        length=len(hosts) + 1,
        label=f"verify {session.cluster.name}",
        file=sys.stderr,
        hidden=not can_draw_live(sys.stderr),
    ) as progress:
        selection = Selection(hosts, role, keyword_expression, folders)
        omissions = run.run(
            session.cluster, selection, parallel=session.options.parallel, tell=record_result, known_facts=server_facts
        )

    return sorted(results, key=lambda result: order.get(result.host, len(order))), omissions


def _make_document(cluster: str, omissions: Sequence[Omission], results: Sequence[VerifyResult]) -> dict[str, object]:
    return {
        "cluster": cluster,
        "ok": have_passed(results),
        "counts": count_by_status(results),
        "promises": [asdict(check) for check in list_outcomes(results)],
        "failures": {result.host: asdict(result.failure) for result in results if result.failure},
        "not_checked": [{**asdict(omission), "hosts": list(omission.hosts)} for omission in omissions],
    }


def _print_report(
    cluster: str, omissions: Sequence[Omission], results: Sequence[VerifyResult], *, verbose: bool
) -> None:
    """Print each host's failed checks (all checks with `verbose`), what was not checked, and the overall result."""
    width = max(len(result.host) for result in results)
    for result in results:
        if result.outcomes or not result.failure:
            _print_result(result, width, verbose=verbose)
    failures = [(result.host, result.failure) for result in results if result.failure]
    for group in group_failures(failures, verbose=verbose):
        _print_unchecked_hosts(group, width)
    _show_omissions(omissions)

    counts = count_by_status(results)
    overall = click.style("passed", fg="green", bold=True)
    totals = ", ".join(f"{counts[status]} {word}" for status, word in WORDS.items())
    unchecked_hosts = sum(bool(result.failure) for result in results)
    if unchecked_hosts:
        overall = click.style("unknown", fg="yellow", bold=True)
        totals += f", {unchecked_hosts} not checked"
    if counts[FAILED]:
        overall = click.style("failed", fg="red", bold=True)
    echo(f"\nverify {cluster}: {overall}; {totals}")
    # This advice applies only to mesosctl's own checks, and not to the user's tests from --suite.
    if has_shipped_check_failed(results):
        echo("→ if hosts have just booted, wait until `mesosctl status` is green, and verify again", wrap=True)
        echo(
            "→ `mesosctl plan` shows what bootstrap would fix, `mesosctl status` what start-cluster would start",
            wrap=True,
        )


def _show_omissions(omissions: Sequence[Omission]) -> None:
    """Print a line for each reason why checks were left out, with the chapters that it applies to."""
    chapters_by_reason: dict[str, list[str]] = {}
    for omission in omissions:
        hosts = f" on {host_list(omission.hosts, 60)}" if omission.hosts else ""
        chapters_by_reason.setdefault(omission.reason, []).append(omission.chapter + hosts)

    if chapters_by_reason:
        echo("\nNot checked")
    for reason, chapters in chapters_by_reason.items():
        echo(f"  {', '.join(chapters)}: {printable(reason)}")


def _print_unchecked_hosts(group: FailureGroup, width: int) -> None:
    """Print the hosts that could not be checked for one reason, with that reason and its fix."""
    failure = group.example
    echo(f"{host_list(group.hosts, 60):<{width}}  " + click.style(f"not checked: {failure.message}", fg="red"))
    for line in format_differences(group):
        echo(f"{'':<{width}}  {line}")
    if failure.fix:
        echo(f"{'':<{width}}  → {failure.fix}", wrap=True)


def _print_result(result: VerifyResult, width: int, *, verbose: bool) -> None:
    """Print the summary line of one host or of the cluster, and then its failed checks. `verbose` prints all checks."""
    counts = count_by_status([result])
    summary = f"{counts[PASSED]} of {counts[PASSED] + counts[FAILED]} checks passed"
    if counts[FAILED]:
        summary = click.style(summary, fg="red")
    echo(f"{result.host:<{width}}  {summary}")

    for check in result.outcomes:
        if verbose or check.status == FAILED:
            tail = f": {printable(check.message)}" if check.message else ""
            echo(f"{'':<{width}}  {MARKS[check.status]}  {check.chapter}: {check.promise}{tail}  [{check.test}]")
            for line in printable(check.details).splitlines():
                echo(f"{'':<{width}}      {line}")
