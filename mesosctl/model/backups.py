"""The inventory's section `backups`, which says how often the cluster must be backed up."""

from __future__ import annotations

from mesosctl.settings.fields import setting
from mesosctl.settings.flag_values import parse_duration_seconds
from mesosctl.settings.kinds import BOOLEAN, Text
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class Backups:
    every: str | None = setting(
        None,
        Text("a duration such as 24hrs, in mins, hrs, days or weeks", r"[1-9][0-9]{0,5}(mins|hrs|days|weeks)"),
        "How often you run `mesosctl backup`. An overdue backup raises an alert, and a warning in `doctor`.",
        example="24hrs",
    )
    require_volumes: bool = setting(True, BOOLEAN, "Count only backups that include all persistent volumes.")

    @property
    def overdue_seconds(self) -> int:
        """The age at which a backup is overdue, or 0. The margin allows for slow backups and daylight saving time."""
        return round(1.25 * (parse_duration_seconds(self.every or "") or 0))
