"""Probes that test whether clients can reach a cluster's apps, for `mesosctl doctor` and `mesosctl verify`.

The *names* probe resolves a DNS name and connects to a virtual IP (VIP). It imitates two kinds of clients: a task that
runs directly on the host (`command`), and a task in a container (`container`). The *URL* probe runs on a host of the
ingress, and requests each app's URL.

For each probe, a `build_` function returns a shell program for a host, and a `parse_` function parses that program's
output.
"""

import json
import shlex
from dataclasses import dataclass
from enum import StrEnum

from mesosctl.engine.scripts import render_script
from mesosctl.model import Cluster
from mesosctl.resources.shell_syntax import without_comments
from mesosctl.shared.marathon_model.names import DOMAIN, VIP_DOMAIN
from mesosctl.shared.marathon_model.names_trouble import PROBE_NAME
from mesosctl.support.text import printable
from mesosctl.tasks.ingress import service as ingress
from mesosctl.tasks.names import service as names
from mesosctl.tasks.proxy import agent

_URLS_SECONDS = 45


class NameResult(StrEnum):
    """The outcome of the names probe for one kind of client. `_NAME_FAILURES` describes the failures."""

    PASSED = "passed"
    PASSED_WITHOUT_VIP = "passed-without-vip"
    """The name resolved, and no VIP was tried, because the cluster has none."""
    NO_CONTAINER = "no-container"
    """Nothing was tested, because no container with a bridged network is running. This is not a failure."""
    NO_ROUTE = "no-route"
    NO_NAME = "no-name"
    NO_VIP = "no-vip"
    PROXIED = "proxied"


_CLIENTS = {"command": "command tasks", "container": "containers"}
_NAME_FAILURES = {
    NameResult.NO_ROUTE: "have no route to the resolver or the VIPs",
    NameResult.NO_NAME: "cannot resolve master.mesos",
    NameResult.NO_VIP: "cannot connect to VIPs",
    NameResult.PROXIED: "send the names of apps to the proxy, because their no_proxy lacks the cluster's zones",
}


@dataclass(frozen=True, slots=True)
class NameProbe:
    """The result of the names probe for one kind of client on one host."""

    host: str
    client: str
    """`command` or `container`."""
    result: NameResult

    @property
    def has_passed(self) -> bool:
        return self.result in (NameResult.PASSED, NameResult.PASSED_WITHOUT_VIP)

    @property
    def failure(self) -> str:
        """A description of the failure, or "" if there was none."""
        return f"{_CLIENTS[self.client]} {_NAME_FAILURES[self.result]}" if self.result in _NAME_FAILURES else ""


@dataclass(frozen=True, slots=True)
class UrlProbe:
    """The result of requesting one URL of an app from one ingress host."""

    host: str
    """The ingress host."""
    app: str
    url: str
    """The host name and the path."""
    fault: str
    """Where the request failed, or "" on success.

    The values are `connection` (to the ingress), `certificate`, `route` (the ingress does not send the URL to the app),
    `no-task` (the app has no ready task) and `task` (the app's task does not answer).
    """
    message: str

    @property
    def failure(self) -> str:
        """A description of the failure, or "" if there was none.

        An app without a ready task does not count as a failure. Either the app is suspended on purpose, or `doctor`
        already lists it as broken.
        """
        return "" if self.fault in ("", "no-task") else printable(f"{self.url} of {self.app}: {self.message}")


def build_names_program(cluster: Cluster) -> str:
    """Return the shell program of the names probe. It prints a line `CLIENT RESULT` for each kind of client."""
    variables = {
        "link": names.SERVICE,  # the network device of the DNS service has the service's name
        "resolver": names.split_network(cluster.names).resolver,
        "files": f"{names.RUN_DIR}/tasks",  # the folder with the resolv.conf of tasks
        "vip_name": PROBE_NAME,
        "app_domain": DOMAIN,
        "vip_domain": VIP_DOMAIN,
    }
    # The script uses the functions that read the agent's proxy settings.
    return agent.read_shell_functions() + without_comments(render_script("inspection/probes/probe_names.sh", variables))


def parse_name_results(host: str, printed: str) -> list[NameProbe]:
    lines = (line.partition(" ") for line in printed.splitlines())
    return [NameProbe(host, client, NameResult(result)) for client, _, result in lines if client in _CLIENTS]


def build_urls_program() -> str:
    """Return the shell program of the URL probe, which prints JSON.

    The probe itself is part of mesosctl's ingress service, which is already installed on the host. The shell program
    starts that service's executable with the option `--probe`.
    """
    return f"timeout {_URLS_SECONDS} sh -c {shlex.quote(ingress.PROBE_COMMAND)} 2>/dev/null || true"


def parse_url_results(host: str, printed: str) -> list[UrlProbe]:
    """Parse the output of the URL probe. Output that is not JSON becomes a single failure for all apps."""
    try:
        # The key `names` has a result for each URL. It is unrelated to the names probe.
        results = json.loads(printed).get("names", ())
    except ValueError:
        message = f"the probe has failed, or has taken more than {_URLS_SECONDS} s"
        return [UrlProbe(host=host, app="all apps", url="the URLs", fault="connection", message=message)]
    return [
        UrlProbe(
            host=host,
            app=result["app"],
            url=result["host"] + result["path"],
            fault=result["fault"],
            message=result["message"],
        )
        for result in results
    ]
