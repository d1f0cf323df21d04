"""The inventory's section `tasks`, whose limits keep Mesos tasks from exhausting a host.

Only the agents of mesosctl's own implementation of Mesos enforce these limits.
"""

import re
from dataclasses import fields
from functools import partial

from mesosctl.settings.cautions import Caution, is_added, is_lowered
from mesosctl.settings.fields import setting
from mesosctl.settings.flag_values import DURATION, SIZE
from mesosctl.settings.kinds import BOOLEAN, Integer
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class TaskLimits:
    """The section `tasks`. `inventory/defaults.py` turns its limits on."""

    enforce_mem: bool | None = setting(
        None,
        BOOLEAN,
        "Kill a task that uses more than its `mem`, as Docker always does.",
        example="true",
        cautions=[Caution(is_added, "A new task that uses more than its `mem` will be killed.")],
    )
    enforce_cpus: bool | None = setting(
        None,
        BOOLEAN,
        "On a busy host, give each task CPU time in proportion to its `cpus`. Also enforce `resourceLimits.cpus`, "
        "with or without Docker.",
        example="true",
        cautions=[Caution(is_added, "On a busy host, new tasks with few `cpus` will be slower.")],
    )
    limit_swap: bool | None = setting(
        None,
        BOOLEAN,
        "Let a task use no more swap than its memory limit, as Docker always does.",
        example="true",
        cautions=[Caution(is_added, "A new task that needs more swap than its memory limit will be killed.")],
    )
    log_size: str | None = setting(
        None,
        SIZE,
        "Rotate each log of a task at this size. 0B: never.",
        example="10MB",
        cautions=[Caution(is_lowered, "The tasks' older output will be deleted sooner.")],
    )
    log_files: int = setting(
        5,
        Integer(1, 1000),
        "Number of files to keep per log, including the current one.",
        cautions=[Caution(is_lowered, "The tasks' older output will be deleted sooner.")],
    )
    image_retention: str | None = setting(
        None,
        DURATION,
        "Remove Docker images that an agent pulled, once unused for this long, unless an app needs them. 0secs: never.",
        example="7days",
        cautions=[Caution(is_lowered, "Unused images will be deleted sooner.")],
    )
    process_limit: int | None = setting(
        None,
        Integer(0, 4_194_304),
        "The most processes and threads that a task may have. 0: no limit.",
        example="4096",
        cautions=[Caution(is_lowered, "A task that needs more processes and threads will fail when it next starts.")],
    )
    check_ports: bool | None = setting(
        None,
        BOOLEAN,
        "Fail a task before it starts if another program already listens on one of its ports.",
        example="true",
    )
    pull_latest: bool | None = setting(
        None,
        BOOLEAN,
        "Pull an image with the tag `latest`, or without a tag, again when a user deploys or restarts its app.",
        example="true",
    )
    volume_grace_period: str | None = setting(
        None,
        DURATION,
        "How long an app with a persistent volume may take to stop, unless it sets `taskKillGracePeriodSeconds`.",
        example="60secs",
        cautions=[
            Caution(partial(is_lowered, unset=0), "An app with a volume will be killed sooner if it is slow to stop.")
        ],
    )
    reserve_server_memory: bool | None = setting(
        None,
        BOOLEAN,
        "An agent that shares its host with servers, such as ZooKeeper or a master, does not offer the memory that "
        "they need. An amount of `mem` in the agent's `resources` wins.",
        example="true",
    )

    @property
    def has_limits(self) -> bool:
        """Whether any key is turned on. `log_files` counts only together with `log_size`."""
        values = (getattr(self, key.name) for key in fields(self) if key.name != "log_files")
        return any(value is True or re.search("[1-9]", str(value)) for value in values)
