"""The inventory's section `hardening`: restrictions that make a cluster safer."""

from mesosctl.settings import formats as form
from mesosctl.settings.cautions import Caution, is_added, is_removed
from mesosctl.settings.fields import setting
from mesosctl.settings.kinds import BOOLEAN, ListOf
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class Hardening:
    """The section `hardening`. `inventory/defaults.py` turns its restrictions on."""

    admin_credentials: tuple[str, ...] | None = setting(
        None,
        ListOf(form.PRINCIPAL, example="alice"),
        "The principals of `mesos.authentication.credentials` that are administrators. The others may only "
        "register and run tasks.",
        example="[alice]",
        cautions=[
            Caution(
                lambda old, new: old is not None and (new is None or is_added(old, new)),
                "More principals will be administrators.",
            )
        ],
    )
    """With None, every credential belongs to an administrator."""
    protect_zookeeper_root: bool = setting(
        False, BOOLEAN, "Only Mesos and Marathon can create top-level znodes in a secured cluster."
    )
    restrict_node_key: bool = setting(
        False,
        BOOLEAN,
        "Restrict the SSH key with which the masters log in to other hosts, so that it can only start and stop "
        "masters and agents.",
    )
    task_user: str | None = setting(
        None,
        form.USER,
        "The Unix account for commands and pods that set no `user`. mesosctl creates it on the agents. With "
        "`null`, they run as root.",
        example="mesos-task",
        cautions=[
            Caution(is_removed, "New tasks without a `user` will run as root."),
            Caution(is_added, "An app that needs root will fail when it next starts, unless it sets `user: root`."),
        ],
    )
    group_users: bool = setting(
        False,
        BOOLEAN,
        "Give each top-level group of apps a Unix account of its own, such as mesos-task-shop for /shop.",
    )
    protect_monitoring: bool = setting(
        False, BOOLEAN, "Prometheus and the node exporters of a secured cluster need TLS and a login."
    )
    no_new_privileges: bool | None = setting(
        None,
        BOOLEAN,
        "Tasks of `task_user` and of the groups' accounts cannot use setuid programs, such as sudo, crontab and at.",
        example="true",
    )
    private_directories: bool | None = setting(
        None,
        BOOLEAN,
        "Make persistent volumes and the services' logs unreadable for other Unix accounts.",
        example="true",
    )
    private_images: bool | None = setting(
        None,
        BOOLEAN,
        "Keep a private image that an app pulled with its own credentials from apps of other groups. They must "
        "pull it themselves.",
        example="true",
    )
