"""Facts about a host's HTTP proxy settings.

`ProxyFiles` has the settings that are in the host's files now. `facts/proxy.sh` collects them. `variables` supplies
that script's input, and `read` parses its output.

`ProxyFacts` has the results of "trials". In a trial, the host sends a test request through the proxy that the inventory
declares. `mesosctl.inspection.proxy` runs the trials.
"""

import base64
import re
from collections.abc import Mapping
from dataclasses import field
from enum import StrEnum

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host
from mesosctl.support.frozen import frozen

LOGIN_FILE = "/etc/mesosctl-proxy.sh"
"""The proxy's variables with the credentials. See `tasks/proxy/tools/users.py`."""
DOCKER_LOGIN_FILE = "/etc/mesosctl-docker-proxy.env"
FILES = (
    LOGIN_FILE,
    "/etc/profile.d/proxy.sh",
    "/etc/apt/apt.conf.d/90mesosctl-proxy",
    "/etc/systemd/system/docker.service.d/http-proxy.conf",
    DOCKER_LOGIN_FILE,
    "/etc/mesos-container-proxy.json",
    "/etc/mesos-agent-proxy.sh",
)
"""The files into which mesosctl writes the proxy's address and credentials.

Which of them a host has depends on the inventory's proxy settings.
"""

_NAME = re.compile(r"\w[\w.-]*", re.ASCII)
_SERVER = re.compile(r"([A-Za-z0-9._-]+)(?::[0-9]+)?")
"""Matches `HOST` or `HOST:PORT`, and captures the host."""


class TrialResult(StrEnum):
    """The result of a test request through a proxy.

    If several requests through one proxy have different results, the result that is listed first here is reported.
    """

    REFUSED = "login-refused"
    UNSUPPORTED = "login-unsupported"
    """The proxy does not offer Basic authentication, so the password is neither right nor wrong."""
    WRONG_SCHEME = "wrong-scheme"
    """The proxy is declared with `https://`, but its port speaks plain HTTP."""
    BLOCKED = "blocked"
    """An HTML page has arrived in place of a file that the host needs, with a status that claims success."""
    UNDELIVERED = "undelivered"
    """Something answers at the proxy's address, but delivers none of the package sources that the host needs it for."""
    ACCEPTED = "accepted"
    FORBIDDEN = "forbidden"
    """The proxy forbids the requested URL or the requesting host. It may not have checked the credentials."""
    UNREACHABLE = "unreachable"
    UNTRIED = "untried"
    """The host lacks a program with which to send the request."""

    @property
    def is_failure(self) -> bool:
        """Whether this result proves that the host's tools cannot use the proxy."""
        return self not in (TrialResult.ACCEPTED, TrialResult.FORBIDDEN, TrialResult.UNTRIED)


@frozen(kw_only=True)
class ProxyTrial:
    """How a proxy answered a test request with the inventory's credentials."""

    proxy: str
    result: TrialResult
    message: str
    fix: str = ""
    """What the operator should do. If the result is not a failure, setting this turns the result into a warning."""


@frozen(kw_only=True)
class ProxyOverride:
    """A file that makes a tool use another proxy, or other credentials, than those that mesosctl has configured."""

    tool: str
    path: str
    message: str
    fix: str


@frozen(kw_only=True)
class ProxyFacts:
    """The results of the trials on a host, and the files on the host that override mesosctl's settings."""

    trials: tuple[ProxyTrial, ...] = ()
    overrides: tuple[ProxyOverride, ...] = ()


@frozen(kw_only=True)
class ProxyFiles:
    """The proxy settings that are in a host's files now."""

    settings: str = field(default="", repr=False)
    """The lines of `FILES` that contain a proxy's URL, and the line `export no_proxy=…` for login shells."""
    docker: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Maps the path of each file with Docker's proxy settings to the text of those settings.

    For the systemd drop-in, the text is the whole file. For Docker's environment file, it is only mesosctl's lines.
    """
    apt_hosts: tuple[str, ...] = ()
    """The host names of apt's package sources. They are collected only if the inventory has a proxy."""
    own_names: tuple[str, ...] = ()
    """The host's own names and permanent addresses. They too are collected only if the inventory has a proxy."""
    agent_digest: str = field(default="", repr=False)
    """The SHA-256 of the agent's file without its `no_proxy`, or "" if the installed agent cannot reread that line."""


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the shell variables that `facts/proxy.sh` reads."""
    return {
        "proxy_files": " ".join(FILES),
        "has_proxy": "1" if cluster.proxy.configured else "",
    }


def read(answer: PrintedValues) -> ProxyFiles:
    """Parse the output of `facts/proxy.sh`."""
    servers = (_SERVER.fullmatch(server) for server in answer.all("apt_host"))
    return ProxyFiles(
        settings="\n".join(answer.all("proxy_line")),
        docker={path: base64.b64decode(text).decode(errors="replace") for path, text in answer.pairs("docker_proxy")},
        apt_hosts=tuple(sorted({server[1] for server in servers if server})),
        own_names=tuple(sorted(set(filter(_NAME.fullmatch, answer.all("own_name"))))),
        agent_digest=answer.first("agent_proxy_digest") or "",
    )
