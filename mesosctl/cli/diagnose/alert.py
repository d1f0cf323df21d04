"""The command `mesosctl alert test`, which sends a test alert and reports whether each receiver has accepted it.

With `--output json`, the command prints the following. `AlertDelivery` and `HostFailure` stand for objects with the
fields of those classes.

    {"cluster": name, "ok": bool, "deliveries": [AlertDelivery], "failures": {HOST: HostFailure}}
"""

from dataclasses import asdict
from functools import partial
from pathlib import Path

import click

from mesosctl.cli.common import RunOptions, inventory_option, run_options
from mesosctl.cli.output.failures import format_failures
from mesosctl.cli.output.summary import build_failures_document
from mesosctl.cli.screen import Fields, echo, render, wrap_text
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode
from mesosctl.inspection import alert_delivery
from mesosctl.inspection.alert_delivery import AlertTest
from mesosctl.support.text import host_list


@click.group(short_help="Test that alerts reach your webhooks and mail server.")
def alert() -> None:
    """Test that alerts reach your webhooks and mail server.

    The receivers of alerts are set in the inventory, under `monitoring.alerts`. `mesosctl status` lists the alerts that
    are firing.

    \b
    Example:
      mesosctl alert test
    """


@alert.command("test", short_help="Send a test alert to every receiver.")
@inventory_option
@run_options
def send_test(inventory: Path, options: RunOptions) -> ExitCode:
    """Send a test alert to every receiver.

    Each host with the role `monitoring` sends the alert. The command waits until the webhooks and the mail server have
    accepted it, and prints the reason if one of them does not. The alert is resolved a minute later.

    Exits with 0 if all receivers accepted the alert, and otherwise with 1.

    \b
    Example:
      mesosctl alert test staging.yaml
    """
    session = Session(inventory, options, uses_proxy=False)
    hosts = alert_delivery.select_senders(session.cluster, tuple(session.limit.hosts))
    senders = host_list([host.name for host in hosts], width=60)
    session.say(f"Sending a test alert from {senders}; this may take a minute.")

    with session.run("alert test") as run:
        deliveries = alert_delivery.send_test(run, hosts)
    if run.report.interrupted:
        raise KeyboardInterrupt

    test = AlertTest(deliveries, run.report)
    render(test, options.output, text=partial(_show_deliveries, verbose=bool(options.verbose)), document=_make_document)
    return ExitCode.OK if test.has_passed else ExitCode.FAILED


def _make_document(test: AlertTest) -> Fields:
    return {
        "cluster": test.report.cluster,
        "ok": test.has_passed,
        "deliveries": [asdict(delivery) for delivery in test.deliveries],
        "failures": build_failures_document(test.report),
    }


def _show_deliveries(test: AlertTest, *, verbose: bool) -> None:
    for delivery in test.deliveries:
        result = click.style("delivered", fg="green") if delivery.delivered else click.style("failed: ", fg="red")
        echo(wrap_text(f"{delivery.host}  {delivery.receiver:<7}  {result}{delivery.message}"))
    for line in format_failures(test.report.failures, verbose=verbose, consequence="not tested: "):
        echo(wrap_text(line))
    if not test.has_passed:
        echo("→ after a change of monitoring.alerts, run mesosctl bootstrap; then test again", wrap=True)
