"""Sets wget's proxy, with a block of lines in /etc/wgetrc and in the .wgetrc of each user in `proxy.users`.

This automates the chapter "Wget Proxy" of the install guide. wget2, which Fedora installs as wget, reads
/etc/wget2rc instead. For the formats, see "Wgetrc Commands" in wget's manual, and wget2(1).
"""

import re
from collections.abc import Iterator
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyFiles
from mesosctl.model import Cluster, Host
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import Block, OwnLines, Resource
from mesosctl.tasks.common import no_proxy, proxy_url
from mesosctl.tasks.proxy.tools import users
from mesosctl.tasks.proxy.tools.settings import (
    Remedy,
    Setting,
    extract_scheme,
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
    excuse_networks,
    list_variables,
)
from mesosctl.templates import render

WGETRC = "/etc/wgetrc"
WGET2RC = "/etc/wget2rc"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return mesosctl's blocks in the files of wget, wget2 and each user. An empty block is removed from its file."""
    proxy = cluster.proxy
    is_on = proxy.configured and proxy.tools.wget
    own_names = no_proxy.list_own_names(cluster, facts.proxy_files)
    wgetrc = _render_wgetrc(cluster, own_names, with_urls=True) if is_on else ""
    wget2rc = _render_wget2rc(cluster, own_names, with_login=True) if is_on else ""

    # wget prefers its files to variables. An address without credentials would therefore lock out a task that has them
    # in its variables, so the file for all accounts then has no address.
    is_private = is_on and proxy.has_private_login
    public_wgetrc = _render_wgetrc(cluster, own_names, with_urls=False) if is_private else wgetrc
    public_wget2rc = _render_wget2rc(cluster, own_names, with_login=False) if is_private else wget2rc

    holders = users.find_login_holders(cluster, host, facts)
    return [
        *users.build_home_blocks(".wgetrc", wgetrc, [*users.find_on_host(cluster, facts), *holders], facts),
        *users.build_home_blocks(".wget2rc", wget2rc, holders, facts),
        Block(path=WGETRC, name="proxy", content=public_wgetrc),
        Block(path=WGET2RC, name="proxy", content=public_wget2rc),
    ]


@once_per_cluster
def _render_wgetrc(cluster: Cluster, own_names: tuple[str, ...], *, with_urls: bool) -> str:
    urls = proxy_url.make_urls(cluster.proxy) if with_urls else proxy_url.ProxyUrls("", "", "")
    return render(WGETRC, urls, no_proxy=no_proxy.format_for_environment(cluster, own_names))


@once_per_cluster
def _render_wget2rc(cluster: Cluster, own_names: tuple[str, ...], *, with_login: bool) -> str:
    proxy = cluster.proxy
    username, password = (proxy.username or "", proxy_url.password(proxy)) if with_login else ("", "")

    # wget2 can take the proxy's URLs and `no_proxy` either from its file or from the variables of login shells. The
    # variables are preferred, because wget2 prints a warning if its file sets `no_proxy`. So if the variables are
    # switched on (`tools.profile`), the file gets only the credentials, which wget2 needs in its file.
    if proxy.tools.profile or not with_login:
        return render(WGET2RC, http="", https="", no_proxy="", username=username, password=password)

    return render(
        WGET2RC,
        http=str(proxy.http or ""),
        https=str(proxy.https or ""),
        no_proxy=no_proxy.format_for_environment(cluster, own_names),
        username=username,
        password=password,
    )


def _list_expected_settings(cluster: Cluster, files: ProxyFiles) -> dict[str, str]:
    """Return the settings that `proxy show` expects wget to have. They have the same names as the shell variables."""
    return list_variables(cluster, files) | {"use_proxy": "on"}


def _parse_wgetrc(text: str) -> Iterator[Setting]:
    """Yield the proxy settings in a wgetrc.

    A proxy below mesosctl's block overrides ours. A user name or password overrides ours wherever it stands.
    """
    credentials = {"proxyuser": "username", "proxypassword": "password", "proxypasswd": "password"}
    for key, match in _list_entries(text):
        follows_ours = match.start() >= find_end_of_our_block(text)
        if key in credentials:
            yield make_setting(match, credentials[key], Remedy.COMMENT)
        elif key in ("httpproxy", "httpsproxy", "ftpproxy", "noproxy"):
            yield make_setting(match, extract_scheme(key), Remedy.COMMENT, overrides=follows_ours and key != "noproxy")
        elif key == "useproxy" and match["value"].lower() in ("off", "no", "0"):
            yield replace(make_setting(match, "any", Remedy.COMMENT, overrides=follows_ours), value="")


def _list_entries(text: str) -> list[tuple[str, re.Match[str]]]:
    """Return each `key = value`, with the key as wget compares it: without hyphens and underscores."""
    return [(re.sub(r"[._-]", "", name), match) for name, match in list_ini_entries(text)]


def _parse_shown_settings(answer: PrintedValues) -> dict[str, str]:
    values = {key: match["value"] for key, match in _list_entries(decode_sent_text(answer, "wget"))}
    return {f"{name}_proxy": values.get(f"{name}proxy", "") for name in ("use", "http", "https", "ftp", "no")}


# The shell function that `_SHOW_SCRIPT` calls. It prints wget's settings in the syntax of a wgetrc. For the original
# wget, it prints the wgetrc files. For wget2, it prints the variables of root's login shell (`as_login env`), and then
# /etc/wget2rc. The last `sed` converts `http-proxy = "URL"` to `http_proxy = URL`, and inserts `***@` into the URL if
# the file has credentials.
_SHOW_FUNCTIONS = r"""
# wget_settings: what wget reads, as a wgetrc has it. wget2 takes the variables of the login shell, and has a file of its
# own, where credentials stand by themselves.
wget_settings() {
	case $(as_login wget --version 2>/dev/null) in
	*Wget2*) ;;
	*)
		cat /etc/wgetrc "$home/.wgetrc" 2>/dev/null
		return
		;;
	esac
	_login=
	if grep -qs '^http-proxy-user' /etc/wget2rc "$home/.wget2rc"; then _login='***@'; fi
	echo 'use_proxy = on'
	as_login env | sed -n 's/^\([a-z]*_proxy\)=/\1 = /p'
	sed -n "s|^\([a-z]*\)-proxy *= *\"\(.*\)\"\$|\1_proxy = \2|; s|= \(http.*://\)|= \1$_login|; /_proxy/p" /etc/wget2rc "$home/.wget2rc" 2>/dev/null
}

"""  # noqa: E501

_SHOW_SCRIPT = "if has wget; then tell tool wget; wget_settings | send wget; fi\n"

# The part of `proxy test` that runs wget. The shell function `run` runs wget without a network, so wget fails. `saw`
# reports wget's output, which shows whether wget tried to reach the server or the proxy. wget2 shows that only with
# `--debug`. The debug output also lists passwords, so `grep` drops the lines with settings.
_TRY_WGET = r"""
# wget2 tells only in its debug output, which has all settings, passwords too, in lines with `name=`.
try_wget() {
	_debug=
	case $(run wget --version) in *Wget2*) _debug=--debug ;; esac
	run env XDG_DATA_HOME="$_folder" wget $_debug -O /dev/null --tries=1 --timeout=5 --no-hsts "$1" | grep -a -v ' name=' | saw wget "$1"
}
"""  # noqa: E501


_WGET_LINES = OwnLines(">(use|https?|ftp|no)_proxy *=")
_WGET2_LINES = OwnLines(">(https?|no)-proxy(-user|-password)? *=")

TOOL = ProxyTool(
    switch="wget",
    resources=resources,
    written=WrittenFiles(
        paths={WGETRC: _WGET_LINES, WGET2RC: _WGET2_LINES, "~/.wgetrc": _WGET_LINES, "~/.wget2rc": _WGET2_LINES},
        loss="wget has only the proxy of its environment.",
    ),
    supports_tls_proxy=False,
    readers=(
        SettingsReader(
            name="wget",
            position=20,
            functions=_SHOW_FUNCTIONS,
            script=_SHOW_SCRIPT,
            list_declared=_list_expected_settings,
            parse_settings=_parse_shown_settings,
        ),
    ),
    probes=(
        RouteProbe(
            name="wget",
            position=20,
            command="wget",
            functions=_TRY_WGET,
            is_reported_if_missing=True,
            # wget cannot bypass the proxy for a whole network in `no_proxy`, so the test tolerates that.
            find_excuse=excuse_networks,
        ),
    ),
    files=(ConfigFiles(kind="wget", paths=(WGETRC, "~/.wgetrc"), parse=_parse_wgetrc),),
)
