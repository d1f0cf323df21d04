"""Declares the five services that run programs of the bundled runtime, which is mesosctl's own Mesos and Marathon.

The five are the master, the agent, Marathon, the ingress and `names` (DNS names for apps).

Each service also has its own module, which configures it. Declaring the programs in those modules would create an
import cycle: they import helpers that need the list of all programs, such as the code that builds a release.
"""

from mesosctl.model import Host, Role, vault
from mesosctl.shared.logins import LoginKind
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class ProgramLogin:
    """The account that a program uses to call Marathon in a secured cluster.

    mesosctl derives the account's password from the account's name, so no password is declared here.
    """

    kind: LoginKind
    """The kind of account, which decides what the program may do."""
    name: str
    per_host: bool = False
    """Whether each host has its own account, which is named `name` followed by the host's name."""

    def name_on(self, host: Host) -> str:
        return self.name + host.name if self.per_host else self.name

    def reserves(self, name: str) -> bool:
        """Return whether the program uses this account name, or could use it on a future host."""
        return name.startswith(self.name) if self.per_host else name == self.name


@frozen(kw_only=True)
class RuntimeProgram:
    """A program of the bundled runtime, and the service that runs it on the hosts with a role."""

    role: Role
    service: str
    """The unit that runs the program. It is restarted when a new release is installed."""
    path: str
    """The path of the program's launcher script within a release."""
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
    # The account of an ingress host is a prefix followed by the host's name. With "" as the name, `ingress_principal`
    # returns just the prefix.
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
    """Return the services of a host that run from a release of the bundled runtime."""
    return tuple(program.service for program in ALL if host.has(program.role))
