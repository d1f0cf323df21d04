"""Defines `Purpose`, which says in the user's words what a resource does to a host.

A resource's id names the mechanism, as in `block nodes in /root/.ssh/authorized_keys`. Before the user approves a plan,
they need the effect instead: "let the masters log in as root". A plan prints one line for each purpose, however many
resources share it.
"""

from enum import StrEnum
from typing import NamedTuple

from mesosctl.support.frozen import frozen


class Topic(StrEnum):
    """The sections of a plan, in the order in which they are printed. Each value is a heading.

    The sections that can do the most harm come last, so that they are still on the screen when the user is asked.
    """

    SOFTWARE = "Software"
    CLUSTER = "Cluster configuration"
    """Files that only the cluster's own programs read."""
    SYSTEM = "System settings"
    """Whatever also affects the host's other programs and users."""
    ACCESS = "Access"
    """Who may log in, and whom the host trusts."""
    SERVICES = "Services"
    DATA = "Data"


class Brief(NamedTuple):
    """The short form of a purpose. A long plan has one line for each phrase: `configure ZooKeeper, Mesos`."""

    phrase: str
    subject: str


UNMENTIONED = Brief("", "")
"""The short form of mere bookkeeping, which a long plan leaves out."""


@frozen()
class Purpose:
    """The effect of one or more resources. Both phrases begin with a verb, and a plan appends `on 3 hosts` to them.

    Packages, services and users need no phrases, because the host's own report is clear: `restart zookeeper`.
    """

    topic: Topic
    action: str = ""
    """What applying the resources does, such as `list the hosts in /etc/hosts`."""
    undo: str = ""
    """What removing or reverting the resources does, such as `remove the hosts from /etc/hosts`."""
    subject: str = ""
    """A word that completes both phrases. Lines that differ only in it are joined: `configure the proxy for a, b`."""
    lists_commands: bool = False
    """Whether the phrases are too general to describe a `Command`. A plan then prints the command's name below them."""
    brief: Brief | None = None
    """The short form of `action`. Whatever grants access, weakens security, restarts or deletes must have none."""
    covers_own_files: bool = False
    """Whether the phrases say all about a change to a file that mesosctl has written, so that a plan may omit it."""
