"""The options that `app logs` and `job logs` share."""

import click

since_option = click.option(
    "--since", metavar="TIME", help="Show the lines from this time on, such as 10m, 1h30m or 2025-01-31T18:00."
)
until_option = click.option("--until", metavar="TIME", help="Show the lines up to this time.")
timestamps_option = click.option("-t", "--timestamps", is_flag=True, help="Begin each line with its time, in UTC.")
