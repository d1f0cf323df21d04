"""The inventory's section `hardening`: optional restrictions that make a cluster safer.

Each field is a key of that section. `setting(...)` gives its default, the kind of its value, and its description.
"""

from __future__ import annotations

from mesosctl.settings import formats as form
from mesosctl.settings.fields import setting
from mesosctl.settings.kinds import BOOLEAN, ListOf
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class Hardening:
    """The section `hardening`. Its restrictions could break an existing cluster, so they are opt-in."""

    admin_credentials: tuple[str, ...] | None = setting(
        None,
        ListOf(form.PRINCIPAL, example="alice"),
        "Which of mesos.authentication.credentials are administrators; the others only register and run tasks.",
        example="[alice]",
    )
    """With None, every credential belongs to an administrator."""
    protect_zookeeper_root: bool = setting(
        False, BOOLEAN, "Only Mesos and Marathon can create top-level znodes in a secured cluster."
    )
    restrict_node_key: bool = setting(
        False, BOOLEAN, "The masters' SSH key can only start and stop masters and agents."
    )
    task_user: str | None = setting(
        None,
        form.USER,
        "The account, created on the agents, of commands and pods that set no `user`; without one, root.",
        example="mesos-task",
    )
    group_users: bool = setting(
        False, BOOLEAN, "Each top-level group of apps gets an account of its own, TASK_USER-GROUP."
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
        None, BOOLEAN, "Close volumes and the services' logs to other accounts.", example="true"
    )
    private_images: bool | None = setting(
        None,
        BOOLEAN,
        "An image that an app pulled with a login of its own must be pulled again by apps of other groups.",
        example="true",
    )
