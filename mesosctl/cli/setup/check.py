"""The command `mesosctl check`, which tests whether the hosts are ready for an installation.

With --fix, the command also repairs what it can. The checks themselves are in `inspection/check`. Each result of a
check is a "finding". Findings are objects of the class `Problem`, and a passed check yields a `Problem` with the
severity OK. This module prints the findings as text, or as JSON:

    {"cluster": name, "ok": bool, "findings": [
        {"check": id, "host": name, "severity": "ok" | "warning" | "error",
         "message": text, "fix": text, "refusal": id}
    ]}

`host` is "" for a finding about the whole cluster. `refusal` is "" except in findings of the check "safety". That check
tests whether `bootstrap` would refuse to run, and `refusal` is the id of the reason.
"""

import textwrap
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from mesosctl.cli.cluster_view import ReportView
from mesosctl.cli.common import RunOptions, bundle_option, dry_run_option, inventory_option, run_options, yes_option
from mesosctl.cli.questions import require_operator
from mesosctl.cli.screen import echo, get_terminal_size, render
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode
from mesosctl.facts import Facts
from mesosctl.inspection.check import CHECKS, get_check_id, repair
from mesosctl.operations.base import Outcome, Plan, StepsOperation
from mesosctl.operations.setup.preflight import check_hosts, have_passed
from mesosctl.problems import Problem, Severity, merge_problems
from mesosctl.support.text import host_list, plural

COLOURS = {Severity.OK: "green", Severity.WARNING: "yellow", Severity.ERROR: "red"}
_TEXT_COLUMN = 25
"""The position at which the text of a row begins. The severity and the check's id are to its left."""
_HANGING_INDENT = _TEXT_COLUMN + 2


@click.command(short_help="Check that the hosts are ready for the installation.")
@inventory_option
@bundle_option
@click.option(
    "--fix",
    is_flag=True,
    help="Repair the problems that are safe to repair. The repairs are shown first, for you to confirm.",
)
@dry_run_option
@yes_option
@run_options
def check(inventory: Path, bundle: Path | None, fix: bool, dry_run: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Check that the hosts are ready for the installation.

    Run these preflight checks before `mesosctl bootstrap`. They change nothing, unless you pass --fix. With --fix and
    --dry-run together, the repairs are only shown.

    Exits with 1 if a check fails, and otherwise with 0, even if there are warnings. `mesosctl explain ID` describes the
    check with that id.

    \b
    Examples:
      mesosctl check
      mesosctl check --fix --limit a1
    """
    session = Session(inventory, options, bundle=bundle)
    # Fetch the changes that other operators have made to the cluster from their own machines.
    session.catch_up()
    if fix and not (yes or dry_run):
        # The repairs will need confirmation, so fail now if nobody is at the terminal.
        require_operator()

    findings, facts = _run_checks(session)
    if fix and (step := repair.plan_repairs(session.cluster, facts, findings)):
        _print_findings(session, findings)
        question = f"Fix this on {plural(len(_list_affected_hosts(findings)), 'host')}?"
        operation = StepsOperation(action="check --fix", steps=[step], question=question)
        view: ReportView[Plan, Outcome] = ReportView(session) if dry_run else RepairView(session)
        code = session.perform(operation, view, yes=yes, dry_run=dry_run)
        if dry_run or code is ExitCode.INTERRUPTED:
            return code
        # Check again, so that the result shows the hosts after the repairs.
        findings, _ = _run_checks(session)

    render(findings, options.output, text=partial(_print_findings, session), document=partial(_make_document, session))
    return ExitCode.OK if have_passed(findings) else ExitCode.FAILED


class RepairView(ReportView[Plan, Outcome]):
    """Shows the repairs of `check --fix`, but not their result."""

    def show_result(self, plan: Plan, outcome: Outcome | None) -> None:
        """Print nothing, because the checks run again afterwards and their findings are the result."""


def _run_checks(session: Session) -> tuple[Sequence[Problem], Mapping[str, Facts]]:
    """Run the checks. Return their findings, and the facts that were gathered from each host, such as its OS."""
    checked = check_hosts(replace(session.context, action="check"))
    return checked.results, checked.facts


def _list_affected_hosts(findings: Sequence[Problem]) -> list[str]:
    """Return the hosts that the findings are about, without duplicates."""
    return list(dict.fromkeys(host for finding in findings for host in finding.hosts))


def _make_document(session: Session, findings: Sequence[Problem]) -> dict[str, object]:
    return {
        "cluster": session.cluster.name,
        "ok": have_passed(findings),
        "findings": [_make_finding_document(finding) for finding in findings],
    }


def _make_finding_document(finding: Problem) -> dict[str, str]:
    return {
        "check": get_check_id(finding),
        "host": finding.hosts[0] if finding.hosts else "",
        "severity": finding.severity,
        "message": finding.text,
        "fix": finding.fix,
        # A finding normally has the id of its check. A finding of the check "safety" has the id of the refusal instead.
        "refusal": "" if finding.id in CHECKS else finding.id,
    }


def _print_findings(session: Session, findings: Sequence[Problem]) -> None:
    """Print the findings, and then a summary line with the numbers of errors and warnings."""
    width = get_terminal_size().columns
    for line in _format_findings(findings, width, verbose=session.options.verbose):
        echo(line)

    counts = {severity: sum(finding.severity is severity for finding in findings) for severity in Severity}
    if counts[Severity.OK] < len(findings):
        echo("\nFor more about a check: mesosctl explain ID")

    host_count = len(_list_affected_hosts(findings))
    word, colour = ("passed", "green") if have_passed(findings) else ("failed", "red")
    verdict = click.style(word, fg=colour, bold=True)
    totals = f"{plural(counts[Severity.ERROR], 'error')}, {plural(counts[Severity.WARNING], 'warning')}"
    echo(f"\ncheck {session.cluster.name}: {verdict}; {totals} on {plural(host_count, 'host')}")


def _format_findings(findings: Sequence[Problem], width: int, *, verbose: bool) -> Iterator[str]:
    """Yield the lines for all findings, grouped by check and wrapped to `width`.

    A finding that is the same on several hosts is shown once. A passed check gets one line with its hosts, and its
    messages are shown only with `verbose`.
    """
    for check_id in CHECKS:
        check_findings = [finding for finding in findings if get_check_id(finding) == check_id]
        passed = [finding for finding in check_findings if finding.severity is Severity.OK]
        # The check "proxy-notes" only gives information and never fails, so its messages are always shown.
        shows_passed_messages = verbose or check_id == "proxy-notes"
        if passed and not shows_passed_messages:
            hosts = host_list(_list_affected_hosts(passed), width - _HANGING_INDENT)
            yield _format_row(Severity.OK, check_id, hosts or "the cluster")

        for finding in merge_problems(check_findings):
            if finding.severity is Severity.OK and not shows_passed_messages:
                continue
            where = host_list(finding.hosts, width // 2) or "the cluster"
            yield from _wrap_after_prefix(_format_row(finding.severity, check_id, f"{where}: "), finding.text, width)
            for index, line in enumerate(finding.fix.splitlines()):
                marker = "→ " if index == 0 else "  "
                yield from _wrap_after_prefix(" " * _TEXT_COLUMN + marker, line, width)


def _format_row(severity: Severity, check_id: str, text: str) -> str:
    return f"{click.style(f'{severity:<8}', fg=COLOURS[severity])} {check_id:<15} {text}"


def _wrap_after_prefix(prefix: str, text: str, width: int) -> list[str]:
    """Return `prefix` and `text`, wrapped to `width` with a hanging indent. `prefix` may contain colour codes."""
    # Wrap with spaces in place of the prefix, because textwrap would count the colour codes as characters.
    placeholder = " " * len(click.unstyle(prefix))
    indent = " " * _HANGING_INDENT
    lines = textwrap.wrap(placeholder + text, max(width, 60), subsequent_indent=indent, drop_whitespace=True)
    first, *rest = lines or [""]
    return [prefix + first.strip(), *rest]
