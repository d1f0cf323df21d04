"""The command group `mesosctl job`, which manages jobs: commands that Marathon runs once or on a schedule.

`change` has the subcommands that create and destroy jobs, `run` those that start and stop a job and print its output,
and `show` those that list jobs and their runs.
"""

import click

from mesosctl.cli.aliases import GroupWithAliases
from mesosctl.cli.job import change, run, show


@click.group(cls=GroupWithAliases, short_help="Run commands once or on a schedule, and show their results.")
def job() -> None:
    """Run commands once or on a schedule, and show their results.

    A job is a command or a Docker image that runs until it is done, such as a nightly database dump. Start it by hand,
    or give it a cron schedule.

    Dots in a job's id put it into a group: the job shop.dump is in the group /shop. Marathon's address comes from the
    inventory, or from --marathon.

    \b
    Examples:
      mesosctl example job > job.yaml
      mesosctl job apply job.yaml
      mesosctl job list
    """


for command in (change.apply, show.list_, show.show, run.run, run.stop, show.history, run.logs, change.destroy):
    job.add_command(command)
