"""Describes a part of the stack that runs as a service: everything that the toolkit knows about it.

Commands loop over `mesosctl.tasks.components.COMPONENTS` and name none of them. A new component is a module with a
`Component`, its templates and its acceptance checks; `tests/unit/components/test_components.py` says what is missing.
Its ports are in `mesosctl.tasks.ports` and its keys in `mesosctl.tasks.sections`, so that an inventory is validated
without importing any component. A program of the bundled runtime is declared in `common/runtime_programs.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.resources.types import Resource
from mesosctl.support.frozen import frozen
from mesosctl.tasks.common.runtime_programs import RuntimeProgram
from mesosctl.tasks.status import Probe


@frozen(kw_only=True)
class Folders:
    """Directories of a component on its hosts."""

    data: tuple[str, ...] = ()
    """Deleted by `reset --data`, otherwise kept."""
    logs: tuple[str, ...] = ()

    @property
    def all(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys((*self.data, *self.logs)))


@frozen(kw_only=True)
class Entries:
    """What a service writes into its folders, in the form of `Directory.entries`. Nothing else there is deleted."""

    data: tuple[str, ...] = ()
    logs: tuple[str, ...] = ()


def _nothing(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    return []


@frozen(kw_only=True)
class Component:
    """A part of the stack: a service on all hosts with a role."""

    role: Role
    service: str
    """Name of its unit or init script."""
    program: RuntimeProgram | None = None
    """The program of the bundled runtime that the service runs, with its login; None if it runs other software."""
    may_restart_unattended: bool = False
    """Whether its unit may restart on all hosts at once, as it does when the system upgrades a library by itself."""
    title: str
    stage: str
    """The stage of `bootstrap` that starts it."""
    group: str
    """Its group and its role in Ansible."""
    folders: Callable[[Cluster, Host], Folders]
    entries: Entries
    folders_in_use: Callable[[Facts], Folders] = lambda facts: Folders()
    """The folders in the host's present configuration, whatever the inventory declares now."""
    memory_mb: Callable[[Cluster], int]
    """Memory that it needs."""
    log: Callable[[Cluster], str]
    """Path of its log file."""
    address: Callable[[Cluster, Host], str]
    """URL (or host and port) at which clients reach it on a host."""
    probe: Probe
    open_to_all: Callable[[Cluster, Host], str] = lambda cluster, host: ""
    """What everyone who can connect to its first port may do without a password: "run commands as root". "" if
    nothing can be changed that way."""
    refusals: Callable[[Cluster, Host, Facts], Iterable[Problem]] = lambda cluster, host, facts: ()
    """The reasons why a host cannot have what the component needs. Checked on every host."""
    removed_by: tuple[str, ...]
    """The modules, by their names in `STAGES`, that remove it from a host which has lost the role. Ansible needs
    them, because it no longer applies the component's own role there."""
    rollback_loss: Callable[[Cluster], str] = lambda cluster: ""
    """What users lose by a rollback to a release without it. "" if every release has it."""
    leftovers: Callable[[Cluster, Host, Facts], list[Resource]] = _nothing
    """Files that former settings may have left on a host. `reset` removes them as well."""
    before_reset: Callable[[Facts], list[Resource]] = lambda facts: []
    """Resources that `reset` undoes first, while all services still run."""
    after_reset: Callable[[], list[Resource]] = list
    """Resources that `reset` undoes last, once nothing needs them."""
