"""The programs of the bundled runtime that run as services, each the `Component.program` of one component.

They are declared here, and not next to their components, because components are built on what needs all of them: the
release that holds them, and the logins that Marathon accepts.
"""

from __future__ import annotations

from mesosctl.model import Host, Role, vault
from mesosctl.shared.logins import LoginKind
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class ProgramLogin:
    """The login with which a program of a secured cluster calls Marathon. Its password is derived from its name."""

    kind: LoginKind
    name: str
    per_host: bool = False
    """Each host has a login of its own, and `name` is followed by the host's."""

    def name_on(self, host: Host) -> str:
        return self.name + host.name if self.per_host else self.name

    def reserves(self, name: str) -> bool:
        """Whether the program has this name, or could have it on a future host."""
        return name.startswith(self.name) if self.per_host else name == self.name


@frozen(kw_only=True)
class RuntimeProgram:
    role: Role
    service: str
    """The unit that runs it, and restarts for a new release."""
    path: str
    """The path of its launcher in a release."""
    module: str
    """What the launcher passes to `python -m`."""
    login: ProgramLogin | None = None


MASTER = RuntimeProgram(
    role=Role.MASTER, service="mesos-master", path="sbin/mesos-master", module="mesosctl.runtime.master"
)
AGENT = RuntimeProgram(role=Role.AGENT, service="mesos-agent", path="sbin/mesos-agent", module="mesosctl.runtime.agent")
MARATHON = RuntimeProgram(
    role=Role.MARATHON, service="marathon", path="marathon/bin/start", module="mesosctl.runtime.marathon"
)
INGRESS = RuntimeProgram(
    role=Role.INGRESS,
    service="mesos-ingress",
    path="libexec/mesos/mesos-ingress",
    module="mesosctl.runtime.ingress",
    login=ProgramLogin(kind="ingress", name=vault.ingress_principal(""), per_host=True),
)
NAMES = RuntimeProgram(
    role=Role.NAMES,
    service="mesos-names",
    path="libexec/mesos/mesos-names",
    module="mesosctl.runtime.names",
    login=ProgramLogin(kind="names", name=vault.NAMES),
)

ALL = (MASTER, AGENT, MARATHON, INGRESS, NAMES)


def services_of(host: Host) -> tuple[str, ...]:
    """The services of a host that run from a release."""
    return tuple(program.service for program in ALL if host.has(program.role))
