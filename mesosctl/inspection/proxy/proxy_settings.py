"""`proxy show`: the proxy settings in force on the hosts, read from the tools, and those that the inventory declares.

Credentials never appear; addresses with credentials have `***` in their place.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from xml.etree import ElementTree

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import script
from mesosctl.facts import proxy as proxy_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.proxy.proxy_processes import AgentProxy
from mesosctl.model import Cluster, Host, ProxyUrl, Role
from mesosctl.tasks.common import no_proxy, proxy_url
from mesosctl.tasks.proxy import docker_nodes, maven_settings
from mesosctl.tasks.proxy import git as git_proxy

HIDDEN = "***"
TOOLS = ("profile", "wget", "git", "apt", "dnf", "maven", "docker", "sudo")


@dataclass(frozen=True, slots=True, kw_only=True)
class ToolSetting:
    """A setting of a tool on a host."""

    tool: str
    key: str
    value: str
    """The present value, "" if none is set."""
    declared: str
    """The declared value, "" if none is declared."""
    waits_for_restart: bool = False
    """The tool's file is as declared, and only its list of nodes has changed since the tool started."""

    @property
    def as_declared(self) -> bool:
        return self.value == self.declared or self.waits_for_restart


def gather(run: Run, agents: Mapping[str, AgentProxy]) -> dict[str, list[ToolSetting]]:
    """The settings of each host of a run, by host; those of tools that are not installed are left out."""
    text = script("inspection/proxy/proxy_env.sh", {"home": "/root"}) + script("inspection/proxy/proxy_settings.sh", {})
    answers = ask(
        run, "proxy show", lambda host: text + script("facts/proxy.sh", proxy_facts.variables(run.cluster, host))
    )
    settings = {host.name: read(run.cluster, host, answers[host.name]) for host in run.hosts if host.name in answers}
    for name in settings.keys() & agents.keys():
        settings[name] += _of_agent(run.cluster, agents[name])
    return settings


def _of_agent(cluster: Cluster, running: AgentProxy) -> Iterator[ToolSetting]:
    """What a running agent gives to new tasks."""
    tools = cluster.proxy.tools
    for tool, is_on, present in (
        ("agent", tools.profile, running.variables),
        ("containers", tools.containers, running.containers),
    ):
        wanted = dict(proxy_url.variables(cluster)) if is_on else {}
        for key in dict.fromkeys([*wanted, *present]):
            value, expected = _without_login(present.get(key, "")), _without_login(wanted.get(key, ""))
            if value == expected and present.get(key) != wanted.get(key):
                value += " (another login)"
            yield ToolSetting(tool=tool, key=key, value=value, declared=expected)


def _without_login(address: str) -> str:
    """A password that was written by hand may have any character, and the address may lack its scheme."""
    return re.sub(r"^(\w+://)?.*@", rf"\1{HIDDEN}@", address)


def read(cluster: Cluster, host: Host, answer: PrintedValues) -> list[ToolSetting]:
    """The settings in a host's answer."""
    present: dict[tuple[str, str], str] = {}
    for line in answer.all("setting"):
        tool, key, value = [*line.split(" ", 2), ""][:3]
        present[tool, key] = value.strip()
    if of_maven := answer.first("maven"):
        present |= {("maven", key): value for key, value in _maven(base64.b64decode(of_maven)).items()}
    files = proxy_facts.read(answer)
    wanted = declared(cluster, host, files.apt_hosts)
    installed = {"profile", *(tool for tool, _ in answer.pairs("tool"))}
    keys = [key for key in dict.fromkeys([*wanted, *present]) if wanted.get(key) or present.get(key)]
    settings = [
        ToolSetting(
            tool=tool,
            key=key,
            value=_comparable(key, present.get((tool, key), "")),
            declared=_comparable(key, wanted.get((tool, key), "")),
        )
        for tool, key in sorted(keys, key=lambda pair: TOOLS.index(pair[0]))
        if tool in installed
    ]
    return [replace(setting, waits_for_restart=_only_nodes_wait(cluster, setting, files)) for setting in settings]


def _only_nodes_wait(cluster: Cluster, setting: ToolSetting, files: proxy_facts.ProxyFiles) -> bool:
    if (setting.tool, setting.key) != ("docker", "NoProxy") or setting.value == setting.declared:
        return False
    is_written = any(",".join(docker_nodes.exceptions_in(text)) == setting.declared for text in files.docker.values())
    return is_written and docker_nodes.may_add_only_nodes(cluster, setting.value.split(","))


def declared(cluster: Cluster, host: Host, apt_hosts: Iterable[str] = ()) -> Mapping[tuple[str, str], str]:
    """The declared settings of a host, by tool and key. `apt_hosts` are the servers of its package sources."""
    if not cluster.proxy.configured:
        return {}
    return {(tool, key): value for tool, key, value in _declared(cluster, host, apt_hosts) if value}


def _declared(cluster: Cluster, host: Host, apt_hosts: Iterable[str]) -> Iterator[tuple[str, str, str]]:
    settings, tools = cluster.proxy, cluster.proxy.tools
    addresses = {
        "http": _shown_url(cluster, settings.http),
        "https": _shown_url(cluster, settings.https),
        "ftp": _shown_url(cluster, settings.ftp),
    }
    for tool, on in (("profile", tools.profile), ("wget", tools.wget)):
        if on:
            yield from ((tool, f"{scheme}_proxy", address) for scheme, address in addresses.items())
            yield tool, "no_proxy", no_proxy.for_environment(cluster)
    if tools.wget:
        yield "wget", "use_proxy", "on"
    if tools.git and (settings.https or settings.http):
        yield "git", "http.proxy", addresses["https"] or addresses["http"]
        yield "git", "core.gitproxy", git_proxy.GITPROXY
    if tools.packages:
        yield from (("apt", f"Acquire::{scheme}::Proxy", address) for scheme, address in addresses.items())
        yield "apt", "DIRECT", " ".join(no_proxy.for_apt(cluster, apt_hosts)) if settings.http else ""
        yield "dnf", "proxy", str(settings.https or settings.http or "")
    if tools.maven:
        yield from _declared_for_maven(cluster)
    if tools.docker and host.has(Role.AGENT):
        yield "docker", "HTTPProxy", addresses["http"]
        yield "docker", "HTTPSProxy", addresses["https"]
        yield "docker", "NoProxy", no_proxy.for_docker(cluster)
    if tools.sudo:
        yield "sudo", "env_keep", "http_proxy https_proxy ftp_proxy no_proxy HTTP_PROXY HTTPS_PROXY FTP_PROXY NO_PROXY"


def _shown_url(cluster: Cluster, address: ProxyUrl | None) -> str:
    if address is None:
        return ""
    return str(address).replace("//", f"//{HIDDEN}@", 1) if cluster.proxy.username else str(address)


def _declared_for_maven(cluster: Cluster) -> Iterator[tuple[str, str, str]]:
    for scheme, address in (("http", cluster.proxy.http), ("https", cluster.proxy.https)):
        if address:
            yield "maven", scheme, f"{address.host}:{address.port}"
            yield "maven", f"{scheme}.nonProxyHosts", no_proxy.for_java(cluster)


def _maven(text: bytes) -> dict[str, str]:
    """The active proxies of a settings.xml, the first of each protocol as in Maven."""
    try:
        proxies = maven_settings.active_proxies(text)
    except ElementTree.ParseError:
        return {"http": "settings.xml cannot be read"}
    settings: dict[str, str] = {}
    for scheme, (first, *_) in proxies.items():
        settings[scheme] = f"{first.get('host', '')}:{first.get('port', '8080')}"
        settings[f"{scheme}.nonProxyHosts"] = first.get("nonProxyHosts", "")
    return settings


def _comparable(key: str, value: str) -> str:
    """A value without meaningless differences: how Docker hides credentials, the order of lists."""
    value = re.sub(r"//[^/@\s]*@", f"//{HIDDEN}@", value)
    return " ".join(sorted(value.split())) if key in ("DIRECT", "env_keep") else value
