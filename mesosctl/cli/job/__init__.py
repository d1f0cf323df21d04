"""`mesosctl job`: jobs on the cluster's Marathon."""

from __future__ import annotations

import click

from mesosctl.cli.job import change, run, show


@click.group(short_help="Run commands once or on a schedule, and show their results.")
def job() -> None:
    """Run commands and images to their end, once or on a cron schedule.

    Marathon's address comes from the inventory or from --marathon. Dots in an id make groups: shop.dump is in /shop.
    """


for command in (change.apply, show.list_, run.run, show.history, run.logs, change.destroy):
    job.add_command(command)
