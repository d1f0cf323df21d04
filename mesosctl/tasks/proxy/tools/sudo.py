"""Makes sudo keep the proxy variables of login shells, with `env_keep` (see sudoers(5)).

`TOOL`, at the end, also tells `mesosctl proxy show` how to read the setting back (see `tool.py`).
"""

from mesosctl.facts import Facts
from mesosctl.facts.proxy import ProxyFiles
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import File, FileReverted, OwnLines, Resource
from mesosctl.tasks.proxy.tools.tool import (
    ProxyTool,
    SettingsReader,
    WrittenFiles,
)
from mesosctl.templates import render

SUDOERS = "/etc/sudoers.d/mesosctl-proxy"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    if not cluster.proxy.configured or not cluster.proxy.tools.sudo:
        return [FileReverted(path=SUDOERS)]
    return [File(path=SUDOERS, content=render(SUDOERS), mode="0440")]


def _list_expected_settings(cluster: Cluster, files: ProxyFiles) -> dict[str, str]:
    """Return the setting that `proxy show` expects sudo to have."""
    return {"env_keep": "http_proxy https_proxy ftp_proxy no_proxy HTTP_PROXY HTTPS_PROXY FTP_PROXY NO_PROXY"}


_SHOW_SCRIPT = r"""
# sudo is tried, because sudo-rs does not list its settings. One that refuses root cannot be judged.
_names='http_proxy https_proxy ftp_proxy no_proxy HTTP_PROXY HTTPS_PROXY FTP_PROXY NO_PROXY'
# shellcheck disable=SC2046,SC2086 # one word each
if has sudo && _kept=$(env $(printf '%s=kept.invalid ' $_names) sudo -n -u root env </dev/null 2>/dev/null); then
	tell tool sudo
	printf '%s\n' "$_kept" | sed -n 's/=kept\.invalid$//p' | tr '\n' ' ' | setting sudo env_keep
fi
"""
"""The part of `proxy show` that finds out which variables sudo keeps.

The script sets each variable to a dummy value, and looks for that value in the output of `sudo env`. If root is not
allowed to use sudo, the script reports nothing. `tell` and `setting` are functions of the surrounding script, and each
reports a value to mesosctl.
"""


# Other tools also list files in which `init --from` can find the proxy of a host that was set up by hand. sudo's files
# contain no proxy URL, so sudo lists none. `takeover/proxy.py` decides by itself whether to turn on `proxy.tools.sudo`.
TOOL = ProxyTool(
    switch="sudo",
    resources=resources,
    written=WrittenFiles(
        paths={SUDOERS: OwnLines(">defaults env_keep.*http_proxy")},
        content="`env_keep` for the proxy's variables",
        loss="sudo drops those variables.",
    ),
    readers=(
        SettingsReader(
            name="sudo",
            position=80,
            script=_SHOW_SCRIPT,
            list_declared=_list_expected_settings,
            unordered_keys=("env_keep",),
        ),
    ),
)
