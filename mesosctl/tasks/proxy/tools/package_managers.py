"""Sets the proxy of apt, dnf and yum.

The proxy applies to all repositories. For the formats, see apt.conf(5), apt-transport-http(1) and dnf.conf(5).
"""

import re
from collections.abc import Iterator
from functools import partial

from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyFiles
from mesosctl.model import Cluster, Host
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import Block, File, FileReverted, OwnLines, Resource
from mesosctl.tasks.common import no_proxy, proxy_url
from mesosctl.tasks.proxy.tools.settings import (
    Remedy,
    Setting,
    find_end_of_our_block,
    list_ini_entries,
    make_setting,
)
from mesosctl.tasks.proxy.tools.tool import (
    ConfigFiles,
    ProxyTool,
    RouteProbe,
    SettingsReader,
    WrittenFiles,
    decode_sent_text,
    list_shown_urls,
)
from mesosctl.templates import render

APT_CONF = "/etc/apt/apt.conf.d/90mesosctl-proxy"
DNF_CONF = {"dnf": "/etc/dnf/dnf.conf", "yum": "/etc/yum.conf"}
_APT_TOKEN = re.compile(r'/\*.*?\*/|(?://|#)[^\n]*|(?P<word>"[^"\n]*"|[{};]|[^\s{};"]+)', re.DOTALL)
_APT_KEY = re.compile(r"(binary::apt(?:-get)?::)?acquire::(https?|ftp)::proxy(-?auto-?detect)?")


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the desired state of the file, or block of lines, that sets the proxy of the host's package manager."""
    if facts.package_manager == "apt":
        return [_build_apt_file(cluster, facts)]
    if facts.package_manager in DNF_CONF:
        # dnf reads its proxy from this file only, so private credentials close the whole file to other accounts.
        mode = "0600" if cluster.proxy.has_private_login else "0644"
        return [Block(path=DNF_CONF[facts.package_manager], name="proxy", content=render_dnf_conf(cluster), mode=mode)]
    return []


def _build_apt_file(cluster: Cluster, facts: Facts) -> Resource:
    """Return the desired state of mesosctl's file for apt: written, or removed if apt gets no proxy."""
    content = render_apt_conf(cluster, facts.proxy_files.apt_hosts, no_proxy.list_own_names(cluster, facts.proxy_files))
    if not content:
        return FileReverted(path=APT_CONF, notify=("apt-lists",))

    # If the proxy requires a password, the URLs in the file contain that password.
    mode = "0600" if cluster.proxy.username else "0644"
    return File(path=APT_CONF, content=content, mode=mode, notify=("apt-lists",))


@once_per_cluster
def render_apt_conf(cluster: Cluster, source_hosts: tuple[str, ...] = (), own_names: tuple[str, ...] = ()) -> str:
    """Return the text of mesosctl's file for apt, or "" if apt gets no proxy.

    `source_hosts` are the servers of the host's package sources. apt cannot bypass the proxy for a domain or a
    network, so each of these servers that matches `no_proxy` is listed by name.
    """
    proxy = cluster.proxy
    if not proxy.configured or not proxy.tools.packages:
        return ""
    return render(APT_CONF, proxy_url.make_urls(proxy), direct=no_proxy.list_for_apt(cluster, source_hosts, own_names))


@once_per_cluster
def render_dnf_conf(cluster: Cluster) -> str:
    """Return mesosctl's lines in dnf.conf or yum.conf, or "" if the package manager gets no proxy."""
    proxy = cluster.proxy
    url = proxy.https or proxy.http
    if not url or not proxy.tools.packages:
        return ""
    return render(DNF_CONF["dnf"], address=str(url), username=proxy.username or "", password=proxy_url.password(proxy))


def _list_expected_apt_settings(cluster: Cluster, files: ProxyFiles) -> dict[str, str]:
    """Return the settings that `proxy show` expects apt to have. `DIRECT` lists the hosts that bypass the proxy."""
    settings = {f"Acquire::{scheme}::Proxy": url for scheme, url in list_shown_urls(cluster).items()}
    if cluster.proxy.http:
        settings["DIRECT"] = " ".join(
            no_proxy.list_for_apt(cluster, files.apt_hosts, no_proxy.list_own_names(cluster, files))
        )
    return settings


def _list_expected_dnf_settings(cluster: Cluster, files: ProxyFiles) -> dict[str, str]:
    return {"proxy": str(cluster.proxy.https or cluster.proxy.http or "")}


def _find_excuse_for_apt(cluster: Cluster, target: str) -> str:
    """Return why apt cannot be told to reach `target` directly, or "" if it can.

    If there is such a reason, `proxy test` tolerates that apt uses the proxy. apt can bypass the proxy only for single
    names and addresses, not for domains or networks.
    """
    is_listed = target in no_proxy.list_for_apt(cluster, ())
    return "" if is_listed else "this tool supports domains and networks only for its own sources"


def _parse_apt_conf(text: str, *, follows_ours: bool = True) -> Iterator[Setting]:
    for name, key_word, value_word in _list_apt_entries(text):
        if key := _APT_KEY.fullmatch(name):
            for_one_program, scheme, runs_script = key.groups()
            value = value_word[0].strip('"')
            yield Setting(
                subject=scheme,
                value=value,
                key_span=key_word.span(),
                value_span=value_word.span(),
                remedy=Remedy.RENAME,
                overrides=bool(value if runs_script else (follows_ours or for_one_program)),
                is_program=bool(runs_script),
            )


def list_apt_exceptions(text: str) -> Iterator[str]:
    """Yield the servers that have a proxy setting of their own, which may be `DIRECT`."""
    for name, _, _ in _list_apt_entries(text):
        if key := re.fullmatch(r"acquire::(?:https?|ftp)::proxy::(.+)", name):
            yield key[1]


def _list_apt_entries(text: str) -> Iterator[tuple[str, re.Match[str], re.Match[str]]]:
    """Yield the full name in lower case, the key and the value of each `A::B "value";` and `A { B "value"; };`."""
    scopes: list[str] = []
    words: list[re.Match[str]] = []
    for token in _APT_TOKEN.finditer(text):
        if not token["word"]:
            continue
        if token[0] not in ("{", "}", ";"):
            words.append(token)
            continue

        if len(words) == 2:
            yield "::".join([*scopes, words[0][0]]).lower(), words[0], words[1]

        if token[0] == "{":
            scopes.append(words[0][0] if words else "")
        elif token[0] == "}":
            del scopes[-1:]
        words = []


def _parse_dnf_conf(text: str) -> Iterator[Setting]:
    subjects = {"main.proxy": "any", "main.proxy_username": "username", "main.proxy_password": "password"}
    our_position = find_end_of_our_block(text)
    for name, match in list_ini_entries(text):
        if name in subjects:
            yield make_setting(match, subjects[name], Remedy.COMMENT, overrides=match.start() > our_position)


def _parse_shown_dnf(answer: PrintedValues) -> dict[str, str]:
    values = {setting.subject: setting.value for setting in _parse_dnf_conf(decode_sent_text(answer, "dnf"))}
    return {"proxy": values.get("any", "")}


# The part of `proxy show` that reads apt's settings, or dnf's on a host without apt. For apt, it extracts from
# `apt-config dump` the proxy of each scheme, and then the hosts that are set to `DIRECT`. `tell` and `setting` are
# functions of the surrounding script. Each reports a value to mesosctl.
_SHOW_SCRIPT = r"""
if command -v apt-config >/dev/null; then
	tell tool apt
	for _key in http https ftp; do
		apt-config dump 2>/dev/null | sed -n "s/^Acquire::$_key::Proxy \"\(.*\)\";$/\1/p" | setting apt Acquire::$_key::Proxy
	done
	apt-config dump 2>/dev/null | sed -n 's/^Acquire::http::Proxy::\(.*\) "DIRECT";$/\1/p' | sort | tr '\n' ' ' | setting apt DIRECT
else
	for _file in /etc/dnf/dnf.conf /etc/yum.conf; do
		if [ -f $_file ]; then
			tell tool dnf
			send dnf <$_file
			break
		fi
	done
fi
"""  # noqa: E501

# The part of `proxy test` that runs apt's downloader. `$1` is the address to test, and `$2` is the address's number,
# which makes the temporary path unique. The shell function `run` runs a command without a network, so the command
# fails. `saw` reports the command's output, which shows whether the command tried to reach the server or the proxy.
_TRY_APT = r"""
try_apt() {
	run /usr/lib/apt/apt-helper -o Acquire::Retries=0 -o Acquire::http::Timeout=5 -o Acquire::https::Timeout=5 \
		download-file "$1" "$_folder/apt.$2" | saw apt "$1"
}
"""

# The part of `proxy test` that runs dnf, with the address as its only repository. `sed` extracts the connection error
# from dnf's log, and passes it to `saw`.
_TRY_DNF = r"""
try_dnf() {
	run dnf --disablerepo='*' --repofrompath="mesosctl,$1" --enablerepo=mesosctl --setopt=timeout=5 --setopt=retries=1 \
		--setopt=logdir="$_folder/dnf.$2" --setopt=cachedir="$_folder/dnf.$2" makecache >/dev/null
	sed -n 's/.*\[\(Could not [^]]*\|Failed to [^]]*\)\].*/\1/p' "$_folder/dnf.$2/dnf.librepo.log" 2>/dev/null | saw dnf "$1"
}
"""  # noqa: E501


_APT_LINES = OwnLines(">acquire::(https?|ftp)::proxy[ :]")
_DNF_LINES = OwnLines("^.main.>proxy(_username|_password|_auth_method)? *=", headers=r"^\[")

TOOL = ProxyTool(
    switch="packages",
    title="the package manager",
    resources=resources,
    written=WrittenFiles(
        paths={APT_CONF: _APT_LINES, **dict.fromkeys(DNF_CONF.values(), _DNF_LINES)},
        content="The proxy",
        loss="The package manager uses the host's own settings.",
    ),
    readers=(
        SettingsReader(
            name="apt",
            position=40,
            script=_SHOW_SCRIPT,
            list_declared=_list_expected_apt_settings,
            unordered_keys=("DIRECT",),
        ),
        # dnf needs no script of its own, because `_SHOW_SCRIPT` above reads its settings too.
        SettingsReader(
            name="dnf",
            position=50,
            script="",
            list_declared=_list_expected_dnf_settings,
            parse_settings=_parse_shown_dnf,
        ),
    ),
    probes=(
        RouteProbe(
            name="apt",
            position=50,
            command="/usr/lib/apt/apt-helper",
            functions=_TRY_APT,
            # `beside` runs a function in the background.
            call='beside try_apt "$_address" $_number',
            find_excuse=_find_excuse_for_apt,
        ),
        RouteProbe(
            name="dnf",
            position=60,
            command="dnf",
            functions=_TRY_DNF,
            find_excuse=lambda cluster, target: "this tool supports no exceptions",
        ),
    ),
    files=(
        ConfigFiles(kind="apt", paths=("/etc/apt/apt.conf",), parse=_parse_apt_conf),
        ConfigFiles(
            kind="apt-early", paths=("/etc/apt/apt.conf.d/*",), parse=partial(_parse_apt_conf, follows_ours=False)
        ),
        ConfigFiles(kind="dnf", paths=tuple(DNF_CONF.values()), parse=_parse_dnf_conf),
    ),
)
