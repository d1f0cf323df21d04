"""Sets git's proxy: `http.proxy` for http(s):// remotes, and the script `gitproxy` for git:// remotes.

`gitproxy` tunnels through the proxy with socat, as in the chapter "Git Proxy" of docs/install-guide.md. For the
formats, see git-config(1) and the address type PROXY in socat(1).
"""

import re
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from urllib.parse import unquote

from mesosctl.facts import Facts
from mesosctl.facts.proxy import ProxyFiles
from mesosctl.model import Cluster, Host
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import Block, File, FileReverted, Resource
from mesosctl.support.text import bracket_ipv6
from mesosctl.tasks.common import no_proxy, proxy_url
from mesosctl.tasks.proxy.tools import socat
from mesosctl.tasks.proxy.tools.settings import (
    Remedy,
    Setting,
    find_end_of_our_block,
    list_ini_entries,
    make_setting,
)
from mesosctl.tasks.proxy.tools.tool import (
    ConfigFiles,
    ProbePhase,
    ProxyTool,
    RouteProbe,
    SettingsReader,
    excuse_ipv6,
    list_shown_urls,
)
from mesosctl.templates import render

GITCONFIG = "/etc/gitconfig"
GITPROXY = "/usr/bin/gitproxy"
GITPROXY_LOGIN = "/etc/gitproxy.auth"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the desired state of mesosctl's block of lines in /etc/gitconfig, and of the files of gitproxy."""
    own_names = no_proxy.list_own_names(cluster, facts.proxy_files)
    gitproxy_files = _build_gitproxy_files(cluster, own_names, socat_may_be_old=socat.may_be_old(facts))
    return [_build_gitconfig_block(cluster, own_names), *gitproxy_files]


@once_per_cluster
def _build_gitconfig_block(cluster: Cluster, own_names: tuple[str, ...]) -> Block:
    """Return mesosctl's block in /etc/gitconfig. If git gets no proxy, the block is empty, which removes it."""
    proxy = cluster.proxy
    url = proxy.https or proxy.http
    if not url or not proxy.tools.git:
        return Block(path=GITCONFIG, name="proxy", content="")

    hosts, domains, _ = no_proxy.list_exceptions(cluster)
    content = render(GITCONFIG, address=proxy_url.with_login(proxy, url), gitproxy=GITPROXY, direct=hosts + domains)
    content += _render_exceptions(cluster, no_proxy.list_git_patterns(cluster)) + _render_exceptions(cluster, own_names)
    return Block(path=GITCONFIG, name="proxy", content=content)


@once_per_cluster
def _render_exceptions(cluster: Cluster, patterns: tuple[str, ...]) -> str:
    return render(f"{GITCONFIG}.exceptions", urls=no_proxy.list_git_urls(cluster, patterns)) if patterns else ""


@once_per_cluster
def _build_gitproxy_files(cluster: Cluster, own_names: tuple[str, ...], *, socat_may_be_old: bool) -> list[Resource]:
    """Return the script `gitproxy` and the file with the proxy's credentials. Each is removed if it is not needed."""
    proxy = cluster.proxy
    url = proxy.http or proxy.https
    if not url or not proxy.tools.git:
        return [FileReverted(path=GITPROXY), FileReverted(path=GITPROXY_LOGIN)]

    content = render(
        GITPROXY,
        host=bracket_ipv6(url.host),
        port=url.port,
        login_file=GITPROXY_LOGIN if proxy.username else "",
        hosts=" ".join((*no_proxy.list_exceptions(cluster).hosts, *own_names)).lower(),
        domains=" ".join(no_proxy.list_exceptions(cluster).domains).lower(),
        address_prefixes=" ".join(no_proxy.list_address_prefixes(cluster)),
        socat_may_be_old=socat_may_be_old,
    )
    script = File(path=GITPROXY, content=content, mode="0755")
    if not proxy.username:
        return [script, FileReverted(path=GITPROXY_LOGIN)]

    # socat sends the file's content as it is, so a newline at the end would be part of the password. The file keeps the
    # default mode, because every user who runs git must be able to read it. `secret` only hides it in mesosctl's
    # output.
    return [script, File(path=GITPROXY_LOGIN, content=proxy_url.format_login(proxy), secret=True)]


def _find_login_warnings(cluster: Cluster) -> list[str]:
    """Return a warning for each known bug of git or socat that would garble the proxy's user name and password."""
    login = proxy_url.format_login(cluster.proxy)
    messages = []
    if not login.isascii():
        messages.append("socat 1.7 garbles credentials with non-ASCII characters, so the proxy will refuse git://")

    # git percent-decodes the credentials, and libcurl before 8.8 decodes them a second time. A password such as `a%41`
    # would have to be encoded twice for an old libcurl, but only once for a new libcurl. No single setting works for
    # both.
    looks_encoded = unquote(login) != login
    if looks_encoded:
        messages.append(
            "git with libcurl before 8.8 misreads a login that has % before two hex digits, so the proxy will refuse "
            "it; choose another password"
        )
    return messages


def _list_expected_settings(cluster: Cluster, files: ProxyFiles) -> dict[str, str]:
    """Return the settings that `proxy show` expects git to have, by key."""
    urls = list_shown_urls(cluster)
    url = urls["https"] or urls["http"]
    return {"http.proxy": url, "core.gitproxy": GITPROXY} if url else {}


def _parse_gitconfig(text: str, *, has_our_block: bool = False) -> Iterator[Setting]:
    """Yield `http.proxy`, of which git uses the last, and `core.gitProxy`, of which it uses the first."""
    our_position = find_end_of_our_block(text) if has_our_block else -1
    for name, match in list_ini_entries(text):
        value = re.sub(r'"([^"]*)"|\s*[#;].*', r"\1", match["value"])
        setting, follows_ours = make_setting(match, "any", Remedy.RENAME), match.start() > our_position
        if name == "http.proxy":
            yield replace(setting, value=value, overrides=follows_ours)
        elif name == "core.gitproxy" and " for " not in value and value not in ("gitproxy", GITPROXY):
            yield replace(setting, value=value, overrides=not follows_ours, is_program=True)


# The part of `proxy show` that reads git's settings. It uses functions of the surrounding script: `has` tests whether a
# program is installed, `as_login` runs a command with the variables of root's login shell, and `tell` and `setting`
# each report a value to mesosctl.
_SHOW_SCRIPT = r"""
if has git; then
	tell tool git
	as_login git config --get http.proxy 2>/dev/null | setting git http.proxy
	# Of these, git takes the first that is not for a single domain.
	as_login git config --get-all core.gitproxy 2>/dev/null | grep -v -m 1 ' for ' |
		sed 's|^gitproxy$|/usr/bin/gitproxy|' | setting git core.gitproxy
fi
"""

# The part of `proxy test` that runs git, for http(s):// and for git:// addresses. The shell function `run` runs git
# without a network, so git fails. `saw` reports git's output, which shows whether git tried to reach the server or the
# proxy.
_TRY_GIT = r"""
try_git() { run env GIT_CURL_VERBOSE=1 GIT_TRACE=1 GIT_TERMINAL_PROMPT=0 git ls-remote "$1" | saw git "$1"; }
"""


TOOL = ProxyTool(
    switch="git",
    resources=resources,
    files_exposing_credentials=f"{GITCONFIG}, {GITPROXY_LOGIN}",
    find_warnings=_find_login_warnings,
    readers=(SettingsReader(name="git", position=30, script=_SHOW_SCRIPT, list_declared=_list_expected_settings),),
    probes=(
        RouteProbe(
            name="git",
            position=30,
            command="git",
            functions=_TRY_GIT,
            is_reported_if_missing=True,
            find_excuse=excuse_ipv6,
        ),
        RouteProbe(
            name="git://",
            position=40,
            command="git",
            phase=ProbePhase.ONCE,
            # `beside` runs a function in the background.
            call='for _address in $git_addresses; do beside try_git "$_address"; done',
            uses_git_protocol=True,
            reads_variables=False,
            find_excuse=excuse_ipv6,
        ),
    ),
    files=(
        ConfigFiles(kind="git-system", paths=(GITCONFIG,), parse=partial(_parse_gitconfig, has_our_block=True)),
        ConfigFiles(kind="git", paths=("~/.gitconfig", "~/.config/git/config"), parse=_parse_gitconfig),
    ),
)
