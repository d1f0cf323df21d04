"""Reads the proxy settings that are in force on the hosts, and compares them with the inventory, for `proxy show`.

Each program, such as apt or git, has a `SettingsReader`. The reader supplies the shell code that prints the program's
settings. The reader also computes the *declared* values, which are the values that the inventory requires.

Credentials never appear in the results. In a proxy's address, they are replaced by `***`.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import render_script
from mesosctl.facts import proxy as proxy_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.proxy.proxy_present import parse_proxy_settings
from mesosctl.inspection.proxy.proxy_processes import AgentProxy
from mesosctl.model import Cluster, Host
from mesosctl.tasks.common import no_proxy, proxy_url
from mesosctl.tasks.proxy.configuration import TOOLS
from mesosctl.tasks.proxy.tools.tool import HIDDEN, ProxyTool, SettingsReader

KeptExceptions = Mapping[str, Collection[str]]
"""The destinations for which a host's own files make an exception, by tool."""
_LIST_SEPARATORS = {"DIRECT": " ", "no_proxy": ",", "NoProxy": ","}


@dataclass(frozen=True, slots=True, kw_only=True)
class ToolSetting:
    """A setting of a tool on a host."""

    tool: str
    key: str
    value: str
    """The present value, "" if none is set."""
    declared: str
    """The declared value, "" if none is declared. A list that is correct includes the host's own exceptions."""
    waits_for_restart: bool = False
    """Whether the value differs only because the tool has not been restarted yet.

    The tool's file is correct, but the running tool still has an older list of the cluster's hosts in its no_proxy.
    """

    @property
    def as_declared(self) -> bool:
        return self.value == self.declared or self.waits_for_restart


def gather(
    run: Run, agents: Mapping[str, AgentProxy], kept: Mapping[str, KeptExceptions]
) -> dict[str, list[ToolSetting]]:
    """Ask the hosts that `run` is connected to, and return the settings of their installed programs, by host name.

    `agents` has the proxy variables of the running Mesos agents, by host name. These variables are added to the result.
    """
    text = build_program()
    answers = ask(
        run, "proxy show", lambda host: text + render_script("facts/proxy.sh", proxy_facts.variables(run.cluster, host))
    )

    settings = {
        host.name: parse_tool_settings(run.cluster, host, answers[host.name], kept.get(host.name))
        for host in run.hosts
        if host.name in answers
    }
    for name in settings.keys() & agents.keys():
        settings[name] += _compare_agent_settings(run.cluster, agents[name])
    return settings


def build_program() -> str:
    """Return the shell script that prints the proxy settings of every program on a host."""
    readers = [reader for _, reader in _list_readers()]
    parts = [
        render_script("inspection/proxy/proxy_env.sh", {}),
        render_script("inspection/proxy/proxy_settings.sh", {}),
        *(reader.functions for reader in readers),
        *(reader.script for reader in readers),
    ]
    return "".join(part.removeprefix("\n") for part in parts)


def parse_tool_settings(
    cluster: Cluster, host: Host, answer: PrintedValues, kept: KeptExceptions | None = None
) -> list[ToolSetting]:
    """Return a host's settings, each with its declared value. `answer` has the lines that the script printed there."""
    # The proxy settings in mesosctl's own files on the host.
    files = proxy_facts.read(answer)
    installed = {name for name, _ in answer.pairs("tool")}

    settings: list[ToolSetting] = []
    for tool, reader in _list_readers():
        if reader.is_always_installed or reader.name in installed:
            declared = reader.list_declared(cluster, files) if tool.is_configured_on(cluster, host) else {}
            present, exceptions = _parse_present_settings(reader, answer), (kept or {}).get(reader.name, ())
            settings += _compare_settings(cluster, files, reader, present, declared, kept=exceptions)
    return settings


def _list_readers() -> list[tuple[ProxyTool, SettingsReader]]:
    """Return every reader with its tool, in the order of the output."""
    readers = [(tool, reader) for tool in TOOLS for reader in tool.readers]
    return sorted(readers, key=lambda tool_and_reader: tool_and_reader[1].position)


def _parse_present_settings(reader: SettingsReader, answer: PrintedValues) -> dict[str, str]:
    """Return the values that a host has reported for one program, by key."""
    present = {}
    for line in answer.all("setting"):
        # A line has the program's name, the key and the value. The value may be missing.
        name, key, value = [*line.split(" ", 2), ""][:3]
        if name == reader.name:
            present[key] = value.strip()
    return {**present, **reader.parse_settings(answer)}


def _compare_settings(
    cluster: Cluster,
    files: proxy_facts.ProxyFiles,
    reader: SettingsReader,
    present: Mapping[str, str],
    declared: Mapping[str, str],
    *,
    kept: Collection[str],
) -> Iterator[ToolSetting]:
    """Yield each setting of one program that is declared or present. The declared settings come first."""
    keys = [key for key, value in (*declared.items(), *present.items()) if value]
    for key in dict.fromkeys(keys):
        is_unordered = key in reader.unordered_keys
        value = _normalize_value(present.get(key, ""), is_unordered=is_unordered)
        expected = _normalize_value(declared.get(key, ""), is_unordered=is_unordered)

        waits = False
        comparable = _drop_kept_entries(key, value, expected, kept)
        if comparable == expected or (declared and not expected and _is_left_to_host(files, key)):
            expected = value
        elif reader.waits_for_restart:
            waits = reader.waits_for_restart(cluster, files, key, comparable, expected)
        yield ToolSetting(tool=reader.name, key=key, value=value, declared=expected, waits_for_restart=waits)


def _is_left_to_host(files: proxy_facts.ProxyFiles, key: str) -> bool:
    """Return whether a key is for a scheme, often ftp, to which mesosctl has given no proxy on the host."""
    scheme = re.search("https?|ftp", key.lower())
    return scheme is not None and not getattr(parse_proxy_settings(files.settings), scheme[0])


def _drop_kept_entries(key: str, value: str, expected: str, kept: Collection[str]) -> str:
    """Return a list of exceptions in the order of `expected`, without the host's own. Other values are unchanged."""
    if not kept or key not in _LIST_SEPARATORS:
        return value
    present, required = (dict.fromkeys(text.replace(",", " ").split()) for text in (value, expected))
    surplus = [entry for entry in present if entry not in required and entry.lower() not in kept]
    return _LIST_SEPARATORS[key].join([*(entry for entry in required if entry in present), *surplus])


def _normalize_value(value: str, *, is_unordered: bool) -> str:
    """Remove the differences that mean nothing: how a program hides credentials, and the order of a list."""
    value = re.sub(r"//[^/@\s]*@", f"//{HIDDEN}@", value)
    return " ".join(sorted(value.split())) if is_unordered else value


def _compare_agent_settings(cluster: Cluster, agent_proxy: AgentProxy) -> Iterator[ToolSetting]:
    """Yield the variables that a running Mesos agent gives to new tasks, each with its declared value."""
    # In the inventory's `proxy.tools`, `agent` turns on the agent's own variables, and `containers` turns on the
    # variables of Docker tasks.
    tools = cluster.proxy.tools
    for tool, is_on, present in (
        ("agent", tools.configures_agent, agent_proxy.variables),
        ("containers", tools.containers, agent_proxy.containers),
    ):
        declared = dict(proxy_url.list_variables(cluster)) if is_on else {}
        if "no_proxy" in present:
            present = {**present, "no_proxy": no_proxy.remove_own_names(cluster, present["no_proxy"])}

        for key in dict.fromkeys([*declared, *present]):
            value, expected = _hide_login(present.get(key, "")), _hide_login(declared.get(key, ""))
            # Two values that differ only in their credentials look equal once the credentials are hidden. Add a note
            # for that case.
            if value == expected and present.get(key) != declared.get(key):
                value += " (another login)"
            yield ToolSetting(tool=tool, key=key, value=value, declared=expected)


def _hide_login(address: str) -> str:
    """Return an address with `***` in place of its user name and password.

    Everything from the scheme to the last `@` is hidden, because a password that was written by hand may contain any
    character, even `@`. The address may also lack its scheme.
    """
    return re.sub(r"^(\w+://)?.*@", rf"\1{HIDDEN}@", address)
