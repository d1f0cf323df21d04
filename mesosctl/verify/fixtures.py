"""Provides the pytest fixtures of the acceptance tests, and chooses the hosts that each test runs on.

`mesosctl verify` and the plugin for a user's own pytest run (`plugin.py`) both build on `Fixtures`. Two objects stand
for each machine: a `Node` is its entry in the inventory, and a `Host` is the testinfra object that runs commands on it.
The fixtures are:

- `cluster`: the cluster that the inventory declares.
- `node`: the `Node` of the machine that is being tested.
- `host`: the `Host` of that machine.
- `on`: a function that returns the `Host` for any `Node`.
- `ask`: a function that sends an HTTP request to a service of the cluster.

A test that takes `host` or `node` runs once for each machine. Its `@check` decorator and its module's `testinfra_hosts`
can select fewer machines. Any other test runs once.
"""

from collections.abc import Sequence
from contextlib import suppress

import pytest
from testinfra.host import Host

from mesosctl.errors import UsageError
from mesosctl.inspection.probes.agent_probes import AgentProbe
from mesosctl.model import Cluster, Role
from mesosctl.model import Host as Node
from mesosctl.transport import TransportError
from mesosctl.transport.http.client import HttpAnswer
from mesosctl.verify import session_fixtures
from mesosctl.verify.backend import Backend, SuiteHost
from mesosctl.verify.checks import MARK, Scope
from mesosctl.verify.cluster_access import ClusterAccess
from mesosctl.verify.host_specs import select_hosts
from mesosctl.verify.http import get
from mesosctl.verify.managed_files import FileComparison
from mesosctl.verify.proxy_results import ProxyResult
from mesosctl.verify.results import WHOLE_CLUSTER
from mesosctl.verify.rounds import Rounds


class Fixtures:
    """A pytest plugin that provides the fixtures for the hosts `nodes`.

    With `role`, only the tests for that role are run. Up to `parallel` hosts are worked on at a time.
    """

    def __init__(self, cluster: Cluster, nodes: Sequence[Node], role: Role | None = None, *, parallel: int) -> None:
        self._cluster, self._nodes, self._role = cluster, nodes, role
        self._access = ClusterAccess(cluster, parallel=parallel)
        self._rounds = Rounds(lambda commands: self._access.run_commands(commands))
        self._hosts: dict[str, Host] = {}
        self._tested_host_name = WHOLE_CLUSTER
        """The name of the host that the current test is for, or `WHOLE_CLUSTER`. Subclasses set it before each test."""

    def pytest_configure(self, config: pytest.Config) -> None:
        config.addinivalue_line("markers", f"{MARK}(check): what the test is about")

        config.stash[session_fixtures.CLUSTER] = self._cluster
        config.stash[session_fixtures.ON] = self._connect_to
        config.stash[session_fixtures.ASK] = self._send_request
        config.pluginmanager.register(session_fixtures)

    @pytest.hookimpl(tryfirst=True)  # so that the id of every parametrized case begins with its host
    def pytest_generate_tests(self, metafunc: pytest.Metafunc) -> None:
        if "node" in metafunc.fixturenames:
            scope = get_scope(metafunc.definition)
            nodes = [node for node in self._select_nodes(metafunc) if scope.applies(self._cluster, node, self._role)]
            metafunc.parametrize("node", nodes, ids=[node.name for node in nodes])

    def _select_nodes(self, metafunc: pytest.Metafunc) -> Sequence[Node]:
        """Return the selected hosts that are also listed in the test module's variable `testinfra_hosts`.

        As in testinfra, the option `--hosts` overrides that variable.
        """
        if metafunc.config.getoption("hosts", None):
            return self._nodes

        try:
            module_hosts = find_module_hosts(self._cluster, metafunc.definition)
        except UsageError as error:
            raise pytest.Collector.CollectError(str(error)) from None

        names = {node.name for node in module_hosts}
        return [node for node in self._nodes if node.name in names]

    @pytest.fixture
    def host(self, node: Node) -> Host:
        return self._connect_to(node)

    @pytest.fixture
    def file_comparison(self, node: Node) -> FileComparison:
        """How the managed files of the tested host differ from the inventory."""
        return self._access.get_file_comparison(node.name)

    @pytest.fixture
    def proxy_result(self, node: Node) -> ProxyResult:
        """What the proxy test has found on the tested host."""
        return self._access.get_proxy_result(node.name, [selected.name for selected in self._nodes])

    @pytest.fixture
    def agent_probes(self) -> Sequence[AgentProbe]:
        """The result of launching a test task on each agent."""
        return self._access.get_agent_probes()

    def is_wanted(self, item: pytest.Item) -> bool:
        """Return whether a test applies to this cluster and to the selected hosts."""
        scope = get_scope(item)
        if scope.once:
            are_all_hosts_selected = set(self._nodes) == set(self._cluster.hosts)
            return are_all_hosts_selected and scope.applies(self._cluster, host=None, role=self._role)
        # If no host matches, pytest still creates the test once, without a host. Such a test must not run.
        return get_tested_host_name(item) != WHOLE_CLUSTER

    def _send_request(self, node: Node, role: Role, path: str) -> HttpAnswer:
        """Implement the fixture `ask`: request `path` from the service that `node` runs for `role`."""
        return get(self._choose_sender(node), self._cluster, node, role, path, sender=self._tested_host_name)

    def _choose_sender(self, node: Node) -> Host:
        """Return the host that should send an HTTP request to a service on `node`.

        In a test of one host, the tested host sends the request, as its own programs would.

        In a test of the whole cluster, `node` sends the request to itself. If `node` cannot be reached over SSH,
        another host is used. In a secured cluster, the request contains a password that agents must not see. So in such
        a cluster the other host must run ZooKeeper, a master or Marathon (`is_server`).
        """
        if self._tested_host_name != WHOLE_CLUSTER:
            return self._connect_to(self._cluster.host(self._tested_host_name))

        fallbacks = (host for host in self._cluster.hosts if host.is_server or not self._cluster.vault)
        for candidate in (node, *fallbacks):
            with suppress(TransportError):
                return self._connect_to(candidate)
        # No host can be reached. Raise the error of `node`.
        return self._connect_to(node)

    def _connect_to(self, node: Node) -> Host:
        """Return the testinfra host for a node, connecting on first use. Raises TransportError if it is unreachable."""
        if node.name not in self._hosts:
            if failure := self._access.log_in(node.name):
                raise failure.to_error()
            backend = Backend(node.name, self._rounds.run_command)
            backend.set_host(host := SuiteHost(backend))
            self._hosts.setdefault(node.name, host)
        return self._hosts[node.name]


def find_module_hosts(cluster: Cluster, test: pytest.Function) -> Sequence[Node]:
    """Return the hosts that a test's module lists in `testinfra_hosts`. Raises UsageError.

    Return all hosts if the module does not define that variable.
    """
    specs = getattr(test.module, "testinfra_hosts", None)
    if specs is None:
        return cluster.hosts
    return select_hosts(cluster, [specs] if isinstance(specs, str) else specs, source=f"testinfra_hosts in {test.path}")


def get_scope(item: pytest.Item) -> Scope:
    """Return the `Scope` from a test's `@check`, which says where the test runs.

    A test without that decorator applies to all hosts if it uses `node` or `host`, and otherwise runs once.
    """
    mark = item.get_closest_marker(MARK)
    if not mark:
        assert isinstance(item, pytest.Function)
        return Scope(None, None, once="node" not in item.fixturenames)
    scope: Scope = mark.args[0]
    return scope


def get_tested_host_name(item: pytest.Item) -> str:
    """Return the name of the host that a test is for, or `WHOLE_CLUSTER` if the test is not for a particular host."""
    assert isinstance(item, pytest.Function)
    node = item.callspec.params.get("node") if hasattr(item, "callspec") else None
    return node.name if isinstance(node, Node) else WHOLE_CLUSTER
