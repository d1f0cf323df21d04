"""The command group `mesosctl job`, which manages jobs: commands that Marathon runs once or on a schedule.

`change` has the subcommands that create and destroy jobs, `run` those that start a job and print its output, and `show`
those that list jobs and their runs.
"""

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
