"""Warns if the last complete backup is older than the inventory allows, like the alert `BackupOverdue`."""

from mesosctl.engine import probe
from mesosctl.engine.run import Run
from mesosctl.problems import Problem, Severity
from mesosctl.shared.durations import format_duration
from mesosctl.tasks.monitoring import last_backup


def find_warnings(run: Run) -> list[Problem]:
    """Return a warning if a backup is overdue. If no host can tell, there is none."""
    backups = run.cluster.backups
    if not backups.every:
        return []

    hosts = [host for host in last_backup.list_keepers(run.cluster) if run.is_alive(host.name)]
    answers = probe.ask(run, "backup", lambda host: last_backup.READ_SCRIPT, hosts=hosts).values()
    recorded = [answer for answer in answers if answer.first("made").isdecimal()]
    ages = [int(answer.first("now")) - int(answer.first("made")) for answer in recorded]
    # A time far in the future came from a wrong clock.
    age = min((age for age in ages if age > -backups.overdue_seconds), default=None)
    if not answers or (age is not None and age < backups.overdue_seconds):
        return []

    last = "no complete one is recorded" if age is None else f"the last complete one is {format_duration(age)} old"
    text = f"a backup is due every {backups.every}, but {last}"
    fix = "run your scheduled `mesosctl backup` by hand, to see why it fails or does not count"
    return [Problem("backup-overdue", (), text, fix, title="a backup is overdue", severity=Severity.WARNING)]
