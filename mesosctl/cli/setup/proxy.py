"""The commands `mesosctl proxy set`, `unset`, `show` and `test`, which manage the HTTP proxy settings on the hosts.

Each tool on a host, such as apt, git or Docker, has its own proxy configuration.

- `set` writes all these configurations, and `unset` restores their earlier contents.
- `show` reads each tool's current settings. The result is a `SettingsReview`.
- `test` finds out whether each tool reaches an address directly or through the proxy. Each answer is a `Route`. The
  hosts also try to log in to the proxy, and each attempt is a `ProxyTrial`. The whole result is a `RoutesReview`.

With `--output json`, `show` and `test` print this:

    {"cluster": name, "hosts": {NAME: [ITEM]}, "overrides": {NAME: [ProxyOverride]}, "failures": {NAME: …}}

An ITEM has the fields of `ToolSetting` for `show`, and of `Route` for `test`. `test` adds
`"trials": {NAME: [ProxyTrial]}`.
"""

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

import click

from mesosctl.cli.cluster_view import ReportView, get_final_report
from mesosctl.cli.common import (
    RunOptions,
    accept_option,
    change_options,
    inventory_only_option,
    inventory_option,
    remember_inventory,
    run_options,
)
from mesosctl.cli.host_trust import trust_new_hosts
from mesosctl.cli.output.achievements import describe_proxy
from mesosctl.cli.output.failures import format_failures
from mesosctl.cli.output.route_tables import format_route_tables
from mesosctl.cli.output.summary import build_failures_document, choose_exit_code
from mesosctl.cli.questions import is_attended
from mesosctl.cli.screen import Fields, echo, get_terminal_size, render
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode, UsageError
from mesosctl.facts.proxy import ProxyOverride, ProxyTrial, TrialResult
from mesosctl.inspection.proxy import proxy_processes, proxy_routes
from mesosctl.inspection.proxy.proxy_review import Review, RoutesReview, SettingsReview, normalize_test_url
from mesosctl.inspection.proxy.proxy_routes import Route
from mesosctl.inspection.proxy.proxy_settings import ToolSetting
from mesosctl.model import Cluster
from mesosctl.model.report import Report
from mesosctl.operations.base import Outcome, Plan
from mesosctl.operations.proxy_gate import group_by_finding
from mesosctl.operations.setup.proxy import SetProxy, UnsetProxy, list_unfinished_hosts, parse_proxy_argument
from mesosctl.support.text import host_list


@click.group()
def proxy() -> None:
    """Configure the hosts to use your outbound HTTP proxy.

    These commands set, remove, show and test the proxy settings of the tools on the hosts, such as the package manager
    and Docker. The settings come from the key `proxy` in the inventory.

    \b
    Examples:
      mesosctl proxy set http://proxy.example.com:3128
      mesosctl proxy test
    """


def _parse_url_or_inventory(ctx: click.Context, param: click.Parameter, value: str | None) -> str | None:
    """Return the first argument of `proxy set` if it is a URL. Otherwise store it as the inventory's path, and return
    None.

    The command takes a URL and an inventory file. Both are optional, so a single argument may be either of them.
    """
    # A URL has a scheme or ends in a port, as in `http://proxy` or `proxy:3128`.
    if value and re.search(r"://|:[0-9]+/?$", value) and not Path(value).is_file():
        return value
    remember_inventory(ctx, param, value)
    return None


@proxy.command("set")
@click.argument("url", required=False, callback=_parse_url_or_inventory)
@inventory_option
@change_options
@accept_option
@run_options
def set_(
    url: str | None,
    inventory: Path,
    dry_run: bool,
    diff: bool,
    yes: bool,
    accepted: tuple[str, ...],
    options: RunOptions,
) -> ExitCode:
    """Configure the tools on the hosts to use the proxy.

    Without URL, the inventory's proxy is used. With URL, that address is also written to the inventory. The proxy's
    credentials and the list of addresses that bypass it are kept.

    URL may include a user name. The password is asked for or read from PROXY_PASSWORD, unless the inventory refers to
    another variable or a file. It is never written to the inventory.

    The hosts first test the proxy. Nothing is changed if the proxy rejects the credentials, or if a host would no
    longer get its package index. The command then shows what will change, and asks for confirmation.

    Older settings that would override the proxy are disabled until `proxy unset`. Exits with 1 if one of the system's
    or root's remains.

    Agents and Docker restart if their settings change, on one host first and then in batches. Tasks keep running with
    the previous settings, and the command lists their apps.

    \b
    Examples:
      mesosctl proxy set http://proxy.example.com:3128
      mesosctl proxy set http://alice@proxy.example.com:3128
    """
    address = parse_proxy_argument(url) if url else None
    username = address.username if address else None
    session = Session(inventory, options, uses_proxy=not username)
    if username:
        session.set_proxy_user(username)

    if not (url or session.cluster.proxy.configured or session.cluster.proxy.ca):
        raise UsageError(
            "the inventory declares no proxy",
            where=str(inventory),
            fix="give its URL, or set one under `proxy:`; or restore the previous settings with: mesosctl proxy unset",
        )
    if not (yes or dry_run):
        trust_new_hosts(session)
    operation = SetProxy(address.url if address else None)
    view = SetProxyView(session, url=url, diff=diff)
    return session.perform(operation, view, yes=yes, dry_run=dry_run, accepted=accepted)


@proxy.command()
@inventory_option
@change_options
@accept_option
@run_options
def unset(
    inventory: Path, dry_run: bool, diff: bool, yes: bool, accepted: tuple[str, ...], options: RunOptions
) -> ExitCode:
    """Remove the proxy settings from the hosts.

    The tools' configuration files are restored to what they were before. Agents and Docker restart in the same way as
    for `proxy set`.

    The command then offers to remove the proxy from the inventory. With --yes, the inventory is left as it is.

    \b
    Example:
      mesosctl proxy unset --dry-run
    """
    session = Session(inventory, options, uses_proxy=False)
    operation = UnsetProxy(offers_edit=is_attended() and not (yes or dry_run))
    return session.perform(operation, UnsetProxyView(session, diff=diff), yes=yes, dry_run=dry_run, accepted=accepted)


@dataclass
class ProxyView(ReportView[Plan, Outcome]):
    """Shows the changes of `proxy set` and `unset`, and warns of hosts that may still have the old settings."""

    url: str | None = None
    """The command's argument. The inventory lacks this URL if no host could test it."""

    # Do not require a terminal from the start. A script may run these commands without --yes, as long as nothing needs
    # to change.
    needs_operator = False

    def show_plan(self, plan: Plan, *, dry_run: bool) -> None:
        super().show_plan(plan, dry_run=dry_run)
        self.show_notes(plan, dry_run=dry_run)

    def show_advice(self, plan: Plan, outcome: Outcome | None, code: ExitCode) -> None:
        report = get_final_report(plan, outcome)
        if not (report and report.failed):
            return

        # A dry run with pending changes has not tried to change any host, so the warning would be misleading.
        is_only_a_plan = not outcome and (plan.pending or report.interrupted)
        if not is_only_a_plan and (unfinished := list_unfinished_hosts(plan, report)):
            words = [*report.action.split(), *filter(None, [self.url])]
            for pattern in self.session.options.limit:
                words += ["--limit", pattern]
            when = "to finish" if report.interrupted else "once that is fixed"
            self.session.warn(
                f"warning: {host_list(unfinished, 60)} may still have the previous proxy settings\n"
                f"  → {when}, repeat this command: mesosctl {shlex.join(words)}"
            )


class UnsetProxyView(ProxyView):
    def describe_new_state(self, plan: Plan, report: Report) -> str:
        return f"The proxy settings of {host_list(report.hosts, 40)} are back to what they were before mesosctl."


class SetProxyView(ProxyView):
    """The view of `proxy set`, whose summary says which proxy the hosts now have."""

    def describe_new_state(self, plan: Plan, report: Report) -> str:
        # Only the plan's cluster has a URL that was given on the command line.
        return describe_proxy(plan.changes[0].context.cluster, report)


@proxy.command()
@inventory_option
@run_options
def show(inventory: Path, options: RunOptions) -> ExitCode:
    """Compare the hosts' proxy settings with the inventory.

    The command shows the settings that the tools and the running agents use, next to those of the inventory.
    Credentials are not shown.

    Exits with 0 if the settings match, and otherwise with 1.

    \b
    Example:
      mesosctl proxy show --limit a1
    """
    session = Session(inventory, options)
    review = SettingsReview()
    with session.run("proxy show") as run:
        # The running Mesos tasks show which apps must be restarted. Only the text output gives that advice.
        review.gather(run, with_tasks=options.output == "text")
    render(
        review,
        options.output,
        text=partial(_show_settings, session.cluster, run.report, verbose=bool(options.verbose)),
        document=lambda review: _make_document(run.report, hosts=review.settings, overrides=review.overrides),
    )
    return _choose_review_exit_code(run.report, has_passed=review.has_passed)


def _choose_review_exit_code(report: Report, *, has_passed: bool) -> ExitCode:
    """Return the exit code of `show` or `test`. A failed host or Ctrl-C takes precedence over `has_passed`."""
    run_code = choose_exit_code(report)
    if run_code is not ExitCode.OK:
        return run_code
    return ExitCode.OK if has_passed else ExitCode.FAILED


def _show_settings(cluster: Cluster, report: Report, review: SettingsReview, *, verbose: bool) -> None:
    """Print the text output of `proxy show`: the settings, the apps to restart, overriding files and failed hosts."""
    for line in _format_settings(review.settings, get_terminal_size().columns):
        echo(line)
    if review.settings and not any(review.settings.values()):
        echo("no proxy is declared or set")
    if advice := proxy_processes.connect_and_advise_on_restarts(cluster, review.agents.values()):
        echo(click.style(advice, fg="yellow"), wrap=True)
    _print_overrides(review)
    _print_failures(report, verbose=verbose)


@proxy.command()
@click.argument("urls", nargs=-1, metavar="[URL]...")
@inventory_only_option
@run_options
def test(urls: tuple[str, ...], inventory: Path, options: RunOptions) -> ExitCode:
    """Test the proxy, and show for which URLs each tool uses it.

    First, the hosts download their package index through the inventory's proxy. Then they run each tool with its
    current settings, to see whether it would use the proxy for each URL. The tools have no network access during this
    step, so nothing is sent to the URLs.

    If you give no URL, the command tests an external address, every entry of no_proxy, and every host of the cluster.

    Exits with 1 if the tools cannot use the proxy, or if another file overrides the settings. It also exits with 1 if a
    tool takes a different route than the inventory asks for, unless that tool cannot be configured to take that route.

    \b
    Examples:
      mesosctl proxy test
      mesosctl proxy test https://registry.example.com
    """
    session = Session(inventory, options)
    addresses = [normalize_test_url(url) for url in urls] or proxy_routes.list_default_addresses(session.cluster)
    review = RoutesReview()
    with session.run("proxy test") as run:
        review.gather(run, addresses)
    render(
        review,
        options.output,
        text=partial(_show_routes, run.report, verbose=bool(options.verbose)),
        document=partial(_make_routes_document, run.report),
    )
    return _choose_review_exit_code(run.report, has_passed=review.has_passed)


def _show_routes(report: Report, review: RoutesReview, *, verbose: bool) -> None:
    """Print the text output of `proxy test`: route tables, login attempts, overriding files and failed hosts."""
    for line in format_route_tables(review.tools_and_routes):
        echo(line)
    for hosts, trial in group_by_finding(review.trials):
        _print_finding(hosts, trial, _choose_colour(trial))
    _print_overrides(review)
    _print_failures(report, verbose=verbose)


def _choose_colour(trial: ProxyTrial) -> str:
    if trial.result.is_failure:
        return "red"
    return "green" if trial.result is TrialResult.ACCEPTED and not trial.fix else "yellow"


def _make_routes_document(report: Report, review: RoutesReview) -> Fields:
    return _make_document(report, hosts=review.routes, trials=review.trials, overrides=review.overrides)


def _make_document(
    report: Report, **parts: Mapping[str, Sequence[ToolSetting | Route | ProxyTrial | ProxyOverride]]
) -> Fields:
    """Return the JSON output of `show` or `test`. Each keyword argument becomes a field with a list for each host."""
    document = {
        key: {host: [asdict(item) for item in items] for host, items in by_host.items()}
        for key, by_host in parts.items()
    }
    return {"cluster": report.cluster, **document, "failures": build_failures_document(report)}


def _print_overrides(review: Review) -> None:
    for hosts, warning in group_by_finding(review.warnings):
        _print_finding(hosts, warning, "yellow")
    for hosts, override in group_by_finding(review.overrides):
        _print_finding(hosts, override, "red")


def _print_finding(hosts: Sequence[str], finding: ProxyTrial | ProxyOverride, colour: str) -> None:
    echo(f"{host_list(hosts, 60)}: {finding.message}", colour=colour, wrap=True, escape=True)
    if finding.fix:
        echo(f"  → {finding.fix}", wrap=True)


def _print_failures(report: Report, *, verbose: bool) -> None:
    for line in format_failures(report.failures, verbose=verbose):
        echo(line, err=True)


def _format_settings(by_host: Mapping[str, Sequence[ToolSetting]], width: int) -> Iterator[str]:
    """Yield a block of lines for each tool, with the value of each of its settings.

    A value that several hosts share is shown once. If a value is not what the inventory declares, the declared value is
    shown below it.
    """
    groups: dict[tuple[str, str], dict[ToolSetting, list[str]]] = {}
    for host, settings in by_host.items():
        for setting in settings:
            hosts_by_setting = groups.setdefault((setting.tool, setting.key), {})
            hosts_by_setting.setdefault(setting, []).append(host)

    current_tool = ""
    for (tool, key), hosts_by_setting in groups.items():
        if tool != current_tool:
            yield click.style(tool, bold=True)
            current_tool = tool
        for setting, hosts in hosts_by_setting.items():
            is_on_all_hosts = hosts == list(by_host)
            where = "" if is_on_all_hosts else f"{host_list(hosts, 40)}: "
            mark = "" if setting.as_declared else click.style("  not as declared", fg="red")
            yield from _wrap_value(f"  {key:<22} ", f"{where}{setting.value or '-'}", width, mark)
            if setting.value != setting.declared:
                label = "after its next restart" if setting.waits_for_restart else "declared"
                yield from _wrap_value(f"  {'':<22} ", f"{label}: {setting.declared or '-'}", width, mark="")


def _wrap_value(head: str, value: str, width: int, mark: str) -> Iterator[str]:
    """Yield `head`, `value` and `mark` in that order, wrapped to `width`. Lines break after commas, `|` and spaces."""
    room = max(width - len(head), 40)
    lines = [""]
    for part in re.split(r"(?<=[,| ])", value):
        if lines[-1] and len(lines[-1]) + len(part) > room:
            lines.append("")
        lines[-1] += part
    lines = [line.rstrip() for line in lines]
    lines[-1] += mark
    yield f"{head}{lines[0]}"
    yield from (f"{'':<{len(head)}}{line}" for line in lines[1:])
