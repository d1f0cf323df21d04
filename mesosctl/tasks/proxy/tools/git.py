"""Sets git's proxy: `http.proxy` for http(s):// remotes, and the script `gitproxy` for git:// remotes.

`gitproxy` tunnels through the proxy with socat, as in the chapter "Git Proxy" of the install guide. For the
formats, see git-config(1), gitcredentials(7) and socat(1).

Every account reads /etc/gitconfig, and git prefers it to variables. So private credentials come from the helper
`gitproxy-login`, which finds them in the caller's variables or login file. Unlike ~/.gitconfig, that also works for a
systemd unit, which has no `HOME`.
"""

import re
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from urllib.parse import unquote

from mesosctl.facts import Facts
from mesosctl.facts.accounts import USER_LOGIN_FILE
from mesosctl.facts.proxy import LOGIN_FILE, ProxyFiles
from mesosctl.model import Cluster, Host
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import Block, File, FileReverted, OwnLines, Resource
from mesosctl.support.text import bracket_ipv6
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
    ProbePhase,
    ProxyTool,
    RouteProbe,
    SettingsReader,
    WrittenFiles,
    excuse_ipv6,
    list_shown_urls,
)
from mesosctl.templates import render

GITCONFIG = "/etc/gitconfig"
GITPROXY = "/usr/bin/gitproxy"
LOGIN_HELPER = "/usr/bin/gitproxy-login"
_FORMER_LOGIN_FILE = "/etc/gitproxy.auth"
"""Where releases up to 0.12.0 have stored the credentials, for every account to read."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the desired state of mesosctl's block of lines in /etc/gitconfig, and of the files of gitproxy."""
    own_names = no_proxy.list_own_names(cluster, facts.proxy_files)
    former = [FileReverted(path=_FORMER_LOGIN_FILE)] if _FORMER_LOGIN_FILE in facts.ownership.paths else []
    block = _build_gitconfig_block(cluster, own_names, may_be_old=facts.package_manager == "yum")
    return [*_build_scripts(cluster, own_names), block, *former]


@once_per_cluster
def _build_gitconfig_block(cluster: Cluster, own_names: tuple[str, ...], *, may_be_old: bool) -> Block:
    """Return mesosctl's block in /etc/gitconfig. If git gets no proxy, the block is empty, which removes it."""
    proxy = cluster.proxy
    url = proxy.https or proxy.http
    if not url or not proxy.tools.git:
        return Block(path=GITCONFIG, name="proxy", content="")

    address, is_private = proxy_url.with_login(proxy, url), proxy.has_private_login
    if is_private:
        # git asks a credential helper if the address has a user but no password. The helper replaces that user too.
        # Before 2.8, as on CentOS 7, git does not ask, and so is left to its variables.
        address = "" if may_be_old else str(url).replace("://", "://gitproxy@")

    hosts, domains, _ = no_proxy.list_exceptions(cluster)
    content = render(
        GITCONFIG,
        address=address,
        has_login=proxy.has_login,
        server=str(url).rstrip("/"),
        login_helper=LOGIN_HELPER if is_private else "",
        gitproxy=GITPROXY,
        direct=hosts + domains,
    )
    content += _render_exceptions(cluster, no_proxy.list_git_patterns(cluster)) + _render_exceptions(cluster, own_names)
    return Block(path=GITCONFIG, name="proxy", content=content)


@once_per_cluster
def _render_exceptions(cluster: Cluster, patterns: tuple[str, ...]) -> str:
    return render(f"{GITCONFIG}.exceptions", urls=no_proxy.list_git_urls(cluster, patterns)) if patterns else ""


@once_per_cluster
def _build_scripts(cluster: Cluster, own_names: tuple[str, ...]) -> list[Resource]:
    """Return the scripts `gitproxy-login` and `gitproxy`. Each is removed if it is not needed."""
    proxy = cluster.proxy
    url = proxy.http or proxy.https
    if not url or not proxy.tools.git:
        return [FileReverted(path=LOGIN_HELPER), FileReverted(path=GITPROXY)]

    helper: Resource = FileReverted(path=LOGIN_HELPER)
    if proxy.has_login:
        content = render(LOGIN_HELPER, login_file=LOGIN_FILE, user_login_file=USER_LOGIN_FILE)
        helper = File(path=LOGIN_HELPER, content=content, mode="0755")

    content = render(
        GITPROXY,
        host=bracket_ipv6(url.host),
        port=url.port,
        speaks_tls=url.scheme == "https",
        login_helper=LOGIN_HELPER if proxy.has_login else "",
        hosts=" ".join((*no_proxy.list_exceptions(cluster).hosts, *own_names)).lower(),
        domains=" ".join(no_proxy.list_exceptions(cluster).domains).lower(),
        address_prefixes=" ".join(no_proxy.list_address_prefixes(cluster)),
    )
    return [helper, File(path=GITPROXY, content=content, mode="0755")]


def _find_login_warnings(cluster: Cluster) -> list[str]:
    """Return a warning if git would garble the proxy's user name and password."""
    # git percent-decodes the credentials, and libcurl before 8.8 decodes them a second time. A password such as `a%41`
    # would have to be encoded twice for an old libcurl, but only once for a new libcurl. No single setting works for
    # both.
    login = proxy_url.format_login(cluster.proxy)
    if unquote(login) == login:
        return []
    return [
        "git with libcurl before 8.8 misreads a login that has % before two hex digits, so the proxy will refuse it; "
        "choose another password"
    ]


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


_SHOW_SCRIPT = r"""
if has git; then
	tell tool git
	{
		as_login git config --get http.proxy ||
			if has yum && ! has dnf; then as_login printenv https_proxy || as_login printenv http_proxy; fi
	} 2>/dev/null | setting git http.proxy
	# Of these, git takes the first that is not for a single domain.
	as_login git config --get-all core.gitproxy 2>/dev/null | grep -v -m 1 ' for ' |
		sed 's|^gitproxy$|/usr/bin/gitproxy|' | setting git core.gitproxy
fi
"""

_TRY_GIT = r"""
try_git() { run env GIT_CURL_VERBOSE=1 GIT_TRACE=1 GIT_TERMINAL_PROMPT=0 git ls-remote "$1" | saw git "$1"; }
"""


_OWN_LINES = OwnLines(
    '^.http.*> ?proxy(authmethod)? *=|> ?helper *=.*gitproxy-login|> ?gitproxy *= *("none for .*"|[^ ]*)$',
    headers=r"^ ?\[",
)

TOOL = ProxyTool(
    switch="git",
    resources=resources,
    written=WrittenFiles(
        paths={GITCONFIG: _OWN_LINES},
        loss="git has only the proxy of its environment, and none for `git://`.",
    ),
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
