"""Finds out whether each program on the hosts reaches a URL directly or through the proxy, for `proxy test`.

A *probe* is the shell code that tests one program, such as curl or apt. The probe runs the program without a network.
The program fails, and its error message shows which server it tried to reach. Any server other than the URL's own host
must be a proxy. The code calls the tested URL an *address*.

A program that reads the proxy's variables is run twice: with those of root's login shell, and without any, as under
cron or systemd. It may still get the proxy from a file then, and its route is direct only if both runs are.

The probes are defined by the objects in `TOOLS`.
"""

import ipaddress
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from urllib.parse import urlsplit

from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import render_script
from mesosctl.facts import proxy as proxy_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host
from mesosctl.support.text import bracket_ipv6
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.proxy import shells
from mesosctl.tasks.proxy.configuration import TOOLS
from mesosctl.tasks.proxy.tools.tool import ProbePhase, ProxyTool, RouteProbe

EXTERNAL_URLS = ("http://example.com/", "https://example.com/")
"""The external addresses that are tested by default. Nothing is sent to them."""

DEFAULT_PORTS = {"http": 80, "https": 443, "git": 9418}

PROXY_MESSAGE = re.compile(r"(?:Could not resolve proxy:|Failed to connect to \S+ over proxy) (?P<host>\S+)")
"""Matches the messages of libcurl that name the proxy.

libcurl 8.23 may print the target's address before the words `over proxy`. So the host is taken from after those words.
"""
SERVER_MESSAGES = (
    re.compile(r"Could not resolve host: (?P<host>\S+)"),
    re.compile(r"Failed to connect to (?P<host>\S+)(?: port |:)(?P<port>\d+)\b(?!:)"),
    re.compile(r"Connecting to (?P<host>\[[^]]+\]|[^\s:]+)(?: \([^)]*\)\|[^|]*\|)?:(?P<port>\d+)"),
    re.compile(r"unable to resolve host address .(?P<host>[^\s'`]+)'"),
    re.compile(r"resolving '(?P<host>[^':]+)"),
    re.compile(r"(?:resolving|trying) (?P<host>\S+):(?P<port>\d+)\.\.\."),
    re.compile(r"connect(?:ion)? to (?P<host>\S+):(?P<port>\d+) \("),
)
"""Match the messages in which curl, git, dnf, wget, apt and wget2 name the server that they connect to."""


class Way(StrEnum):
    """How a program reaches an address."""

    DIRECT = "direct"
    PROXY = "proxy"
    UNKNOWN = "unknown"
    """The program's output does not show the way."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Route:
    """The way that one program takes to one address."""

    tool: str
    """The name of the program, such as `wget`."""
    address: str
    way: Way
    via: str = ""
    """The proxy's host and port, if the route uses a proxy. For git://, it is the proxy command that git runs."""
    declared: Way | None = None
    """The way that the inventory requires, or None if either way is acceptable."""
    excuse: str = ""
    """Why the program cannot be configured to take the required way, or "" if it can."""
    other_proxy: bool = False
    """Whether the program should use the inventory's proxy, but uses another one."""
    is_outside_login: bool = False
    """Whether the program takes this way only without the variables of a login shell."""

    @property
    def wrong(self) -> bool:
        """Whether the program uses another proxy, or does not take the declared way and has no excuse for that."""
        if self.other_proxy:
            return True
        return self.declared is not None and self.way not in (self.declared, Way.UNKNOWN) and not self.excuse


def list_default_addresses(cluster: Cluster) -> list[str]:
    """Return the addresses to test by default: `EXTERNAL_URLS`, and a URL for each entry of no_proxy and each host."""
    exceptions = no_proxy.list_declared_exceptions(cluster)
    names = list(exceptions.hosts)
    names += [f"www.{domain}" for domain in exceptions.domains]
    # A network is represented by its first host address.
    networks = map(ipaddress.ip_network, exceptions.networks)
    names += [str(next(network.hosts(), network.network_address)) for network in networks]
    names += [name for host in cluster.hosts for name in host.names_in_cluster]
    return [*EXTERNAL_URLS, *dict.fromkeys(f"http://{bracket_ipv6(name)}/" for name in names)]


def list_probes() -> list[RouteProbe]:
    """Return the probes of all tools, in the order of the columns in the output of `proxy test`."""
    return sorted((probe for tool in TOOLS for probe in tool.probes), key=lambda probe: probe.position)


def gather(run: Run, urls: Sequence[str]) -> dict[str, tuple[frozenset[str], list[Route]]]:
    """Return, by host name, the programs that are installed there, and each program's route to each URL."""
    web_urls, git_urls = split_urls(urls)
    script = render_script("facts/proxy.sh", {"proxy_files": "", "has_proxy": "1"})  # for the host's own names
    script += build_routes_script(web_urls, git_urls, list_probes())
    answers = ask(run, "proxy test", lambda host: script)
    return {
        host.name: (
            _find_installed(answers[host.name]),
            list(parse_routes(run.cluster, host, answers[host.name], web_urls, git_urls)),
        )
        for host in run.hosts
        if host.name in answers
    }


def split_urls(urls: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the http(s):// URLs and the git:// URLs to test. Each http:// URL is also tried with the scheme git://."""
    web_urls = [address for address in urls if not address.startswith("git://")]
    git_urls = [re.sub("^http://", "git://", address) for address in urls if not address.startswith("https://")]
    return web_urls, list(dict.fromkeys(git_urls))


def build_routes_script(web_urls: Sequence[str], git_urls: Sequence[str], probes: Sequence[RouteProbe]) -> str:
    """Return the shell script that runs these probes on a host, with these http(s):// and git:// URLs."""
    variables = {"addresses": " ".join(web_urls), "git_addresses": " ".join(git_urls)}
    parts = [
        render_script("inspection/proxy/proxy_env.sh", variables),
        render_script("inspection/proxy/proxy_routes.sh", {}),
        *(probe.functions.removeprefix("\n") for probe in probes),
        "\n",
        *(f"{line}\n" for line in _build_main_lines(probes)),
    ]
    return "".join(parts)


def _build_main_lines(probes: Sequence[RouteProbe]) -> list[str]:
    """Return the last lines of the shell script, which report the installed programs and then start their probes.

    The lines do these things in order:

    1. Report each program that is installed.
    2. For each address, start the probes that test one address at a time (phase EACH_ADDRESS), first without and
       then with the variables of a login shell.
    3. Start the probes that test all addresses together (phase ONCE).
    4. Start the probes that only ask a running service, and need no network namespace (phase ASK_SERVICE).
    5. Wait for the probes that run in the background.

    A probe's field `call` has the shell statement that starts the probe. If that field is empty, the probe defines a
    shell function such as `try_curl`, which step 2 calls for each address.

    The lines use three shell functions. `has` tests whether a command is installed, `beside` runs a function in the
    background, and `tell` prints a value for mesosctl.
    """
    commands = dict.fromkeys(probe.command for probe in probes if not _has_path(probe))
    commands_without_call = [probe.command for probe in probes if not probe.call]

    def build_calls(phase: ProbePhase, indent: str) -> list[str]:
        in_phase = [probe for probe in probes if probe.call and probe.phase is phase]
        return [indent + _run_if_installed(probe, probe.call) for probe in in_phase]

    return [
        f"for _tool in {' '.join(commands)}; do",
        '\tif has $_tool; then tell tool "$_tool"; fi',
        "done",
        *(_run_if_installed(probe, f"tell tool {probe.name}") for probe in probes if _has_path(probe)),
        # Steps 2 and 3 run each program in an empty network namespace. If the host cannot create such a namespace,
        # these steps are skipped, because the programs might really connect to the address.
        "if unshare -n true 2>/dev/null; then",
        "\t_number=0",
        "\tfor _start in bare login; do for _address in $addresses; do",
        "\t\t_number=$((_number + 1))",
        f"\t\tfor _tool in {' '.join(commands_without_call)}; do",
        '\t\t\tif has $_tool; then beside try_$_tool "$_address" $_number; fi',
        "\t\tdone",
        *build_calls(ProbePhase.EACH_ADDRESS, "\t\t"),
        "\tdone; done",
        *build_calls(ProbePhase.ONCE, "\t"),
        "fi",
        *build_calls(ProbePhase.ASK_SERVICE, ""),
        "wait",
    ]


def _has_path(probe: RouteProbe) -> bool:
    return probe.command.startswith("/")


def _run_if_installed(probe: RouteProbe, statement: str) -> str:
    """Return a line of shell code that runs a statement only if the probe's program is installed."""
    condition = f"[ -x {probe.command} ]" if _has_path(probe) else f"has {probe.command}"
    return f"if {condition}; then {statement}; fi"


def _find_installed(answer: PrintedValues) -> frozenset[str]:
    """Return the names of the probes whose programs are installed on a host.

    `answer` has the lines that the script printed. The script reports an installed program by its command, or by the
    probe's name if the command is a path.
    """
    reported = {word for word, _ in answer.pairs("tool")}
    return frozenset(probe.name for probe in list_probes() if probe.command in reported or probe.name in reported)


def parse_routes(
    cluster: Cluster, host: Host, answer: PrintedValues, web_urls: Sequence[str], git_urls: Sequence[str]
) -> Iterator[Route]:
    """Yield the route of each installed program to each address, from the lines that the script printed on a host."""
    in_login, outside_login = _group_messages(answer, "saw"), _group_messages(answer, "saw_bare")

    own_names = no_proxy.list_own_names(cluster, proxy_facts.read(answer))
    installed = _find_installed(answer)
    for probe in list_probes():
        if probe.name not in installed:
            continue
        for address in git_urls if probe.uses_git_protocol else web_urls:
            # The probe `git://` also runs git, so the script reports its messages under the name `git`.
            key = probe.name.removesuffix("://"), address
            if probe.find_proxy:  # This program is not run. Its proxy follows from its settings.
                way, via = _classify_proxy(probe.find_proxy(answer, address))
            else:
                way, via = infer_way(address, in_login.get(key, []))
            route = _judge_route(
                cluster, host, probe, Route(tool=probe.name, address=address, way=way, via=via), own_names
            )

            # Without the variables, a program that has no proxy in a file goes direct. That is as intended.
            way, via = infer_way(address, outside_login.get(key, []))
            if way is Way.PROXY and not route.wrong and (way, via) != (route.way, route.via):
                bare = Route(tool=probe.name, address=address, way=way, via=via, is_outside_login=True)
                route = _judge_route(cluster, host, probe, bare, own_names)
            yield route


def _group_messages(answer: PrintedValues, key: str) -> dict[tuple[str, str], list[str]]:
    """Return the lines of the programs' output, by the probe's name and the address."""
    messages: dict[tuple[str, str], list[str]] = {}
    for line in answer.all(key):
        name, address, text = [*line.split(" ", 2), ""][:3]
        messages.setdefault((name, address), []).append(text)
    return messages


def _judge_route(cluster: Cluster, host: Host, probe: RouteProbe, route: Route, own_names: tuple[str, ...]) -> Route:
    """Return an observed route together with what the inventory declares for it."""
    target = urlsplit(route.address).hostname or ""
    is_own_name = no_proxy.Exceptions(hosts=own_names).covers(target)
    declared = Way.DIRECT if is_own_name else find_declared_way(cluster, host, probe.name, route.address)
    other_proxy = route.way is declared is Way.PROXY and _is_other_proxy(cluster, host, probe, route.via)

    excuse = ""
    if route.way is Way.PROXY and declared is Way.DIRECT:
        excuse = probe.find_excuse(cluster, target)
        # mesosctl gives curl only the variables, but the host may have a .curlrc.
        tool, _ = find_probe(probe.name)
        has_our_file = tool is not shells.TOOL and tool.is_configured_on(cluster, host)
        if (excuse and not cluster.proxy.configured) or (route.is_outside_login and not has_our_file):
            excuse = "the host has a proxy setting of its own"
    return replace(route, declared=declared, excuse=excuse, other_proxy=other_proxy)


def _is_other_proxy(cluster: Cluster, host: Host, probe: RouteProbe, via: str) -> bool:
    """Return whether a program that mesosctl configures has connected to `via`, which is no proxy of the inventory."""
    tool, _ = find_probe(probe.name)
    # For git://, `via` is a command.
    if probe.uses_git_protocol or not tool.is_configured_on(cluster, host):
        return False

    # A program that cannot resolve the proxy's name does not print the port.
    urls = [url for url in (cluster.proxy.http, cluster.proxy.https) if url]
    spellings = {spelling.lower() for url in urls for spelling in (url.host, f"{url.host}:{url.port}")}
    return re.sub(r"[][]", "", via).lower() not in spellings


def find_declared_way(cluster: Cluster, host: Host, probe_name: str, address: str) -> Way | None:
    """Return the way that a probe's program should take to an address, or None if either way is acceptable."""
    tool, probe = find_probe(probe_name)
    # A program that mesosctl does not configure may still get the proxy from a login shell's variables.
    inherits_proxy = probe.reads_variables and shells.TOOL.is_configured_on(cluster, host)
    if not (tool.is_configured_on(cluster, host) or inherits_proxy):
        return Way.DIRECT

    proxy, parts = cluster.proxy, urlsplit(address)
    if no_proxy.covers(cluster, parts.hostname or ""):
        return Way.DIRECT

    proxy_for_scheme = {"http": proxy.http, "https": proxy.https}.get(parts.scheme, proxy.http or proxy.https)
    return Way.PROXY if proxy_for_scheme else None


def find_probe(name: str) -> tuple[ProxyTool, RouteProbe]:
    return next((tool, probe) for tool in TOOLS for probe in tool.probes if probe.name == name)


def _classify_proxy(proxy: str | None) -> tuple[Way, str]:
    """Return the way and the proxy's address for a result of `RouteProbe.find_proxy`.

    `proxy` is the proxy's address. It is "" if the program uses no proxy, and None if the program's settings do not
    show the answer.
    """
    if proxy is None:
        return Way.UNKNOWN, ""
    return (Way.PROXY if proxy else Way.DIRECT), proxy


def infer_way(address: str, lines: Sequence[str]) -> tuple[Way, str]:
    """Return the way that a program took to an address, and the proxy or "". `lines` is the program's output."""
    parts = urlsplit(address)
    target = (parts.hostname or "", parts.port or DEFAULT_PORTS.get(parts.scheme, 0))

    if stated := _find_stated_way(lines):
        return stated
    if parts.scheme == "git":
        return _find_git_way(parts.hostname or "", lines)

    for line in lines:
        if match := PROXY_MESSAGE.search(line):
            return Way.PROXY, match["host"]
    for line in lines:
        for pattern in SERVER_MESSAGES:
            if match := pattern.search(line):
                return _compare_with_target(target, match.groupdict())
    return Way.UNKNOWN, ""


def _find_stated_way(lines: Sequence[str]) -> tuple[Way, str] | None:
    """Return the way and the proxy if a line of the output states them outright, and otherwise None."""
    for line in lines:
        if line.startswith("direct"):
            return Way.DIRECT, ""
        if line.startswith("via "):
            return Way.PROXY, line.removeprefix("via ")
        if line.startswith("connector"):  # Maven's debug output
            via = re.search(r" via (\S+)", line)
            return (Way.PROXY, via[1]) if via else (Way.DIRECT, "")
    return None


def _compare_with_target(target: tuple[str, int], named_server: Mapping[str, str | None]) -> tuple[Way, str]:
    """Return the way and the proxy, given the host and port that a program's error message names.

    Any server other than the target is a proxy.
    """
    target_host, target_port = target
    host = (named_server["host"] or "").strip("[]")
    port = int(named_server.get("port") or 0)  # 0 if the message has no port
    if host.lower() == target_host and port in (0, target_port):
        return Way.DIRECT, ""
    return Way.PROXY, f"{bracket_ipv6(host)}:{port}" if port else host


def _find_git_way(host: str, lines: Sequence[str]) -> tuple[Way, str]:
    """Return the way and the proxy command for a git:// address.

    git reaches a proxy by running the command in its setting core.gitProxy, and its trace then shows that command.
    mesosctl's command also serves the exceptions that git cannot match, and says so in the trace.
    """
    if "gitproxy: connecting directly" in lines:
        return Way.DIRECT, ""
    for line in lines:
        if match := re.search(rf"run_command: (\S+) '?{re.escape(host)}'? \d+", line):
            return Way.PROXY, match[1]
    return (Way.DIRECT, "") if any("look up" in line or "connect to" in line for line in lines) else (Way.UNKNOWN, "")
