"""The inventory's section `task_ports`, which says who may connect to the ports that agents offer to tasks."""

from mesosctl.settings import formats as form
from mesosctl.settings.cautions import Caution, is_added, is_removed
from mesosctl.settings.fields import setting
from mesosctl.settings.kinds import BOOLEAN, Either, ListOf
from mesosctl.support.frozen import frozen

ALWAYS = "always"
"""The value of `private` that also covers agents on which mesosctl finds no public address."""


@frozen(kw_only=True)
class TaskPorts:
    """The section `task_ports`."""

    private: bool | str | None = setting(
        None,
        Either(ALWAYS, ALWAYS, BOOLEAN),
        "On agents with a public address, admit only the cluster's hosts and private networks to the tasks' ports. "
        "`always` does that on every agent. Needs `firewall: managed`.",
        example="true",
        cautions=[
            Caution(
                lambda old, new: old == ALWAYS or is_removed(old, new),
                "Anyone may be able to connect to the tasks' ports.",
            )
        ],
    )
    allowed_networks: tuple[str, ...] = setting(
        (),
        ListOf(form.NETWORK, example="198.51.100.0/24"),
        "Further networks or addresses that may connect to private task ports.",
        example="[198.51.100.0/24]",
        cautions=[
            Caution(is_added, "The added network will reach the tasks' ports."),
            Caution(is_removed, "The removed network may no longer reach the tasks' ports."),
        ],
    )
