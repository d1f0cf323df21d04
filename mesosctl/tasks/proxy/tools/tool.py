"""`ProxyTool` describes a tool that can use a proxy, such as wget: everything that mesosctl knows about the tool.

`proxy/configuration.py` lists all descriptions. Each of these commands uses one part of a description:

    bootstrap, proxy set, proxy unset    ProxyTool.resources           writes the tool's settings
                                         WrittenFiles                  keeps the site's lines in the same files
    check, render                        ProxyTool.find_warnings       warns of settings that cannot work
    proxy show                           SettingsReader                reads the settings back from a host
    proxy test                           RouteProbe                    tries whether an address goes through the proxy
    init --from, proxy set               ConfigFiles                   finds the proxies that somebody else has set

One tool may cover several programs, each with its own reader and probe. The tool `packages` covers apt and dnf.

`verify` does not use the list. It has its own expectations, so that it can find a mistake in a description.

Some fields hold POSIX shell code, which runs on the hosts as root. The code may begin with a newline, which is dropped.
It can call these functions:

    has COMMAND          tests whether the command is installed
    as_login COMMAND...  runs a command with the variables of root's login shell
    tell KEY VALUE       sends a line back to mesosctl
    setting NAME KEY     in `proxy show`: reports its standard input as the value of KEY in the program NAME
    send NAME            in `proxy show`: sends its standard input, for the tool's parser
    run COMMAND...       in `proxy test`: runs a command without a network
    saw NAME ADDRESS     in `proxy test`: reads the output of the program NAME, and reports the lines that name a host
"""

import base64
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from enum import Enum, auto
from posixpath import basename

from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyFiles
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Block, File, FileReverted, OwnLines, Resource
from mesosctl.support.addresses import is_address
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.proxy.tools.settings import (
    Setting,
)

HIDDEN = "***"
"""What `proxy show` prints in place of the proxy's user name and password."""
LAST = 1000
"""The default `position`, which puts a program last in the output of `proxy show` and `proxy test`.

Programs with the same position keep the order that they have in `TOOLS`.
"""


def list_shown_urls(cluster: Cluster) -> dict[str, str]:
    """Return the proxy's URLs as `proxy show` prints them, by scheme: with credentials hidden, and "" if unset."""
    proxy = cluster.proxy
    urls = {}
    for scheme, url in (("http", proxy.http), ("https", proxy.https), ("ftp", proxy.ftp)):
        text = str(url) if url else ""
        urls[scheme] = text.replace("//", f"//{HIDDEN}@", 1) if proxy.username else text
    return urls


def excuse_networks(cluster: Cluster, target: str) -> str:
    """Return why a tool cannot reach `target` directly, or "" if it can.

    This is a `RouteProbe.find_excuse` for tools that cannot bypass the proxy for a whole network. If `no_proxy` has
    10.0.0.0/8, such a tool still uses the proxy for 10.1.2.3, unless that address is listed too.
    """
    if is_address(target) and target not in no_proxy.list_exceptions(cluster).hosts:
        return "this tool supports only addresses, not networks"
    return excuse_ipv6(cluster, target)


def excuse_ipv6(cluster: Cluster, target: str) -> str:
    """Like `excuse_networks`, for the tools that match no IPv6 networks, or no IPv6 addresses at all."""
    return "this tool cannot match this IPv6 address" if ":" in target else ""


def list_variables(cluster: Cluster, files: ProxyFiles) -> dict[str, str]:
    """Return the lower-case variables that `proxy show` expects a login shell to have, with credentials hidden."""
    variables = {f"{scheme}_proxy": url for scheme, url in list_shown_urls(cluster).items()}
    return variables | {"no_proxy": no_proxy.format_for_environment(cluster, no_proxy.list_own_names(cluster, files))}


def decode_sent_text(answer: PrintedValues, name: str) -> str:
    """Return the text that a `SettingsReader.script` has passed to `send NAME`, or ""."""
    return base64.b64decode(answer.first(name)).decode(errors="replace")


@dataclass(frozen=True, kw_only=True)
class SettingsReader:
    """How `proxy show` reads the settings of one program, and what it expects them to be."""

    name: str
    """The program's name, such as `wget`. It is the heading of the program's settings in the output."""
    position: int = LAST
    script: str
    """Shell code that runs `tell tool NAME` if the program is installed, and pipes each value to `setting NAME KEY`."""
    functions: str = ""
    """Shell functions that the script calls."""
    list_declared: Callable[[Cluster, ProxyFiles], Mapping[str, str]]
    """Returns the values that the inventory declares, by key. It is called only if the tool is switched on."""
    parse_settings: Callable[[PrintedValues], Mapping[str, str]] = lambda answer: {}
    """Returns further settings from the host's output, for a file format that the script cannot parse itself."""
    unordered_keys: tuple[str, ...] = ()
    """The keys whose values are lists of words in any order."""
    is_always_installed: bool = False
    """If true, the script need not run `tell tool NAME`."""
    waits_for_restart: Callable[[Cluster, ProxyFiles, str, str, str], bool] | None = None
    """Decides whether a setting differs from the inventory only because the program has not been restarted yet.

    The arguments are the cluster, the host's proxy files, the key, the actual value and the declared value.
    """


class ProbePhase(Enum):
    """The parts of the script that `proxy test` runs on a host, in their order."""

    EACH_ADDRESS = auto()
    """Runs once for each http:// or https:// address."""
    ONCE = auto()
    """Runs once, for a probe that tries all addresses itself."""
    ASK_SERVICE = auto()
    """For a probe that only asks a service for its settings.

    Such a probe does not use `run`, so it also works on hosts that cannot run a command without a network.
    """


@dataclass(frozen=True, kw_only=True)
class RouteProbe:
    """How `proxy test` finds out whether one program reaches an address directly or through the proxy.

    The program is run without a network, so it fails. Its error message names the server that it tried to reach, which
    is either the proxy or the address. `inspection/proxy/proxy_routes.py` parses the usual messages.

    A probe may also state the route itself, with `tell saw "NAME ADDRESS direct"` or `tell saw "NAME ADDRESS via
    HOST:PORT"`.
    """

    name: str
    """The program's name, such as `wget`. It is the heading of the program's column in the output."""
    position: int = LAST
    command: str
    """The command that must be installed, or the absolute path of a program."""
    functions: str = ""
    """Shell functions, usually one like `try_COMMAND() { run COMMAND "$1" | saw NAME "$1"; }`. `$1` is the address."""
    phase: ProbePhase = ProbePhase.EACH_ADDRESS
    call: str = ""
    """The shell statement that starts the probe. If it is empty, `try_COMMAND` is called for each address."""
    uses_git_protocol: bool = False
    """Whether the probe tries the git:// addresses instead of the http:// and https:// addresses."""
    is_reported_if_missing: bool = False
    """Whether `proxy test` mentions the program if it is not installed, instead of silently leaving it out."""
    reads_variables: bool = True
    """Whether the program uses variables such as `http_proxy` if its own settings are switched off in `proxy.tools`."""
    find_excuse: Callable[[Cluster, str], str] = lambda cluster, target: ""
    """Returns why the program cannot be told to reach a name or an address directly, or "" if it can.

    With such a reason, `proxy test` accepts that the program uses the proxy.
    """
    find_proxy: Callable[[PrintedValues, str], str | None] | None = None
    """For a service that is only asked for its settings: returns the proxy that the service would use for a URL.

    The arguments are the host's output and the URL. The result is HOST:PORT, "" for no proxy, or None if unknown.
    """


@dataclass(frozen=True, kw_only=True)
class ConfigFiles:
    """Files in which somebody else may have set a tool's proxy, and their parser."""

    paths: tuple[str, ...]
    """In a path, `~` is a user's home, and `*` is any text."""
    parse: Callable[[str], Iterable[Setting]]
    """Yields the proxy settings in a file's text, except those for a single destination."""
    kind: str = ""
    """Makes `proxy set` disable the overriding settings. It is `PROGRAM` or `PROGRAM-VARIANT`, and hosts store it.

    In a folder, the order of the files matters, so `facts/proxy_overrides.sh` must list the paths with `*` itself.
    """

    @property
    def paths_of_root(self) -> list[str]:
        return [path.replace("~", "/root") for path in self.paths]

    def find_overriding(self, text: str) -> list[Setting]:
        return [setting for setting in self.parse(text) if setting.overrides]


@dataclass(frozen=True, kw_only=True, eq=False)
class WrittenFiles:
    """The files that a tool shares with the site. They become a row of docs/reference/host-changes.md."""

    paths: Mapping[str, OwnLines | None]
    """Each path, with `~` for a home, and the patterns for mesosctl's lines, or None for a merged file.

    A pattern must keep matching whatever any release has written.
    """
    content: str = "A block with the proxy"
    """What mesosctl writes there."""
    loss: str
    """What no longer works if the tool is switched off."""

    def add_patterns(self, resource: Resource) -> Resource:
        """Return a resource with the patterns for its file. Homes and Docker's folder vary, so the name decides."""
        if isinstance(resource, File | FileReverted | Block):
            for path, own_lines in self.paths.items():
                if own_lines and basename(path) == basename(resource.path):
                    return replace(resource, own_lines=own_lines)
        return resource


@dataclass(frozen=True, kw_only=True)
class ProxyTool:
    """A tool that mesosctl configures for the proxy.

    `readers`, `probes` and `files` are optional. For example, `proxy test` skips a tool that has no `probes`.
    """

    switch: str
    """The tool's on/off key below `proxy.tools` in the inventory."""
    title: str = ""
    """What a plan calls the tool, such as `login shells`. The default is the `switch`."""
    role: Role | None = None
    """The role of the hosts that get the tool's settings, or None for all hosts."""
    resources: Callable[[Cluster, Host, Facts], list[Resource]]
    """Returns the desired state of the tool's files on a host.

    The function is also called if the tool is switched off, or if the inventory has no proxy. It then returns a
    `FileReverted` or an empty `Block` for each file, which restores what the host had before.
    """
    written: WrittenFiles | None = None
    supports_tls_proxy: bool = True
    """Whether the tool can use a proxy whose own address begins with `https://`."""
    find_warnings: Callable[[Cluster], list[str]] = lambda cluster: []
    """Returns a sentence for each setting that the tool cannot work with. It is called only if the tool is on."""
    readers: tuple[SettingsReader, ...] = ()
    probes: tuple[RouteProbe, ...] = ()
    files: tuple[ConfigFiles, ...] = ()

    def is_switched_on(self, cluster: Cluster) -> bool:
        tools = cluster.proxy.tools
        return tools.configures_agent if self.switch == "agent" else bool(getattr(tools, self.switch))

    def is_configured_on(self, cluster: Cluster, host: Host) -> bool:
        """Whether the inventory gives this tool a proxy on the host."""
        has_role = self.role is None or host.has(self.role)
        return cluster.proxy.configured and self.is_switched_on(cluster) and has_role
