"""The inventory's section `backups`, which says how often the cluster must be backed up."""

from mesosctl.settings.cautions import Caution, is_raised, is_removed
from mesosctl.settings.fields import setting
from mesosctl.settings.flag_values import Duration, parse_duration_seconds
from mesosctl.settings.kinds import BOOLEAN
from mesosctl.support.frozen import frozen

MISPLACED_BACKUP_KEYS = dict.fromkeys(
    ("cron", "frequency", "interval", "keep", "retention", "schedule"),
    "the inventory schedules no backups, so run `mesosctl backup` from cron or a timer, and set `every` to be warned "
    "when one is overdue",
)


@frozen(kw_only=True)
class Backups:
    every: str | None = setting(
        None,
        Duration(
            "a duration such as 24hrs, in whole mins, hrs, days or weeks", r"[1-9][0-9]{0,5}(mins|hrs|days|weeks)"
        ),
        "How often you run `mesosctl backup`; this key schedules nothing. An overdue backup raises an alert, and a "
        "warning in `doctor`.",
        example="24hrs",
        cautions=[Caution(is_raised, "A missing backup will raise its alert later, or never.")],
    )
    require_volumes: bool = setting(
        True,
        BOOLEAN,
        "With `false`, a backup may leave out the persistent volumes without asking or failing, and counts for "
        "`every`.",
        cautions=[Caution(is_removed, "A backup without the volumes will succeed, and raise no alert.")],
    )

    @property
    def overdue_seconds(self) -> int:
        """The age at which a backup is overdue, or 0. The margin allows for slow backups and daylight saving time."""
        return round(1.25 * (parse_duration_seconds(self.every or "") or 0))
