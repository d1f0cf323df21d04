"""Queries the Mesos masters during an Ansible playbook, by running requests on the masters' own hosts.

mesosctl normally reaches a master's API directly or through an SSH tunnel. Ansible's connections can run programs, but
cannot carry tunnels. So each request is a small shell program that calls the API locally.

`probe.ask` runs such a program on each host. The program reports a result with the shell function `tell NAME VALUE`,
and `probe.ask` returns the reported values of each host.
"""

from mesosctl.clients import endpoints
from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.master import Json, Master
from mesosctl.engine import probe
from mesosctl.errors import MesosctlError
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.vault import agent_principal
from mesosctl.operations.context import ClusterReader
from mesosctl.tasks.common import configuration_directory, local_http
from mesosctl.tasks.mesos import logins
from mesosctl.templates.filters import sh


class ApisOnHosts(ClusterApis):
    """The API clients for a playbook's safety checks. Only the master's client differs from the base class.

    `context` provides the cluster and the connections to its hosts.
    """

    def __init__(self, context: ClusterReader) -> None:
        super().__init__(context.cluster)
        self._context = context

    def master(self) -> Master:
        return _MasterOnHosts(self._context)


class _MasterOnHosts(Master):
    """A read-only client of the leading master.

    The client sends each request to all masters. Only the leader returns a JSON document, and the others redirect.
    """

    def __init__(self, context: ClusterReader) -> None:
        self._context = context

    def _get(self, path: str) -> Json:
        cluster = self._context.cluster
        with self._context.on(*cluster.with_role(Role.MASTER)).open_run() as run:
            answers = probe.ask(run, "master", lambda host: _build_request_program(cluster, host, path))

        for answer in answers.values():
            if isinstance(document := local_http.unpack_ok_response(answer.first("answer")), dict):
                return document
        raise MesosctlError("no master leads")


def _build_request_program(cluster: Cluster, host: Host, path: str) -> str:
    """Return a shell program that requests `path` from the master on `host`. The program must run on that host.

    The program first puts `user:password` into the environment variable `_login`, because other users could read a
    password on a command line. It then sends the request, and reports the response under the name `answer`.
    `pack_output` compresses the response into one base64 word, and `unpack_ok_response` later decodes that word.
    """
    login = endpoints.find_login(cluster, Role.MASTER)
    request = local_http.make_request_command(
        cluster.mesos.master.flags.get("ip", host.address),
        str(cluster.mesos.master.port),
        path,
        tls=endpoints.build_service_url(cluster, host, Role.MASTER).startswith("https:"),
        credential=local_http.make_basic_auth_command('"$_login"') if login else "",
    )
    credential = f"{login.user}:{login.password}" if login else ""
    return f'export _login={sh(credential)}\ntell answer "$({local_http.pack_output(request)})"\n'


def find_masters_without_login(context: ClusterReader, agent: Host) -> list[str]:
    """Return the names of the masters whose credentials file has no entry for this agent.

    Only the hosts that `context` selects are asked. A master that does not answer is left out of the result.
    """
    path = f"{configuration_directory(context.cluster)}/{logins.FILES[Role.MASTER]}"
    quoted_principal = f'"{agent_principal(agent.name)}"'

    # Search each master's credentials file for the agent's principal (its user name). A master whose file lacks the
    # principal reports a value named `unknown`.
    with context.open_run() as run:
        answers = probe.ask(
            run, "logins", lambda host: f"grep -qsF {sh(quoted_principal)} {sh(path)} || tell unknown yes\n"
        )
    return sorted(master for master, answer in answers.items() if answer.first("unknown"))
