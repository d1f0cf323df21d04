"""The proxy settings that a host has, which `facts/proxy.sh` collects; and what it finds out about the declared proxy
when `mesosctl.inspection.proxy` asks it."""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping
from dataclasses import field
from enum import StrEnum

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host
from mesosctl.support.frozen import frozen

FILES = (
    "/etc/profile.d/proxy.sh",
    "/etc/apt/apt.conf.d/90mesosctl-proxy",
    "/etc/systemd/system/docker.service.d/http-proxy.conf",
    "/etc/mesos-container-proxy.json",
)
"""Our files that have the addresses with the login. Any of them may be switched off."""

_SERVER = re.compile(r"([A-Za-z0-9._-]+)(?::[0-9]+)?")


class TrialResult(StrEnum):
    """The outcomes of a trial. Of several for one proxy, the earliest in this list counts."""

    REFUSED = "login-refused"
    UNSUPPORTED = "login-unsupported"
    """The proxy does not offer Basic authentication, so the password is neither right nor wrong."""
    ACCEPTED = "accepted"
    FORBIDDEN = "forbidden"
    """The proxy forbids the address or the host. It may not have looked at the login."""
    UNREACHABLE = "unreachable"
    UNTRIED = "untried"
    """The host lacks a program for the trial."""


@frozen(kw_only=True)
class ProxyTrial:
    """How a proxy answered a request with the inventory's login."""

    proxy: str
    result: TrialResult
    message: str
    fix: str = ""


@frozen(kw_only=True)
class ProxyOverride:
    """A file that gives a tool another proxy or login than the inventory, and takes precedence."""

    tool: str
    path: str
    message: str
    fix: str


@frozen(kw_only=True)
class ProxyFacts:
    trials: tuple[ProxyTrial, ...] = ()
    overrides: tuple[ProxyOverride, ...] = ()


@frozen(kw_only=True)
class ProxyFiles:
    """What the host's files say now."""

    settings: str = field(default="", repr=False)
    """The lines of `FILES` that have a proxy's address and login, or the exceptions of login shells."""
    docker: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Docker's drop-in, and our block in its file of variables, by path."""
    apt_hosts: tuple[str, ...] = ()
    """The servers of apt's sources. Empty unless `no_proxy` has domains."""


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """The shell variables that `facts/proxy.sh` reads."""
    return {
        "proxy_files": " ".join(FILES),
        "proxy_sources": "1" if cluster.proxy.no_proxy.domains else "",
    }


def read(answer: PrintedValues) -> ProxyFiles:
    """The facts in a host's answer."""
    servers = (_SERVER.fullmatch(server) for server in answer.all("apt_host"))
    return ProxyFiles(
        settings="\n".join(answer.all("proxy_line")),
        docker={path: base64.b64decode(text).decode(errors="replace") for path, text in answer.pairs("docker_proxy")},
        apt_hosts=tuple(sorted({server[1] for server in servers if server})),
    )
