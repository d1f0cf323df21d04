"""Sets the proxy variables of login shells, such as `http_proxy`, in /etc/profile.d/proxy.sh.

The module also serves three commands. `proxy show` compares the variables with the inventory. `proxy test` checks which
addresses are reached through the proxy. It runs curl and Python for that, because both take their proxy from the
variables. `init --from` reads the proxy of a host that was set up by hand. `TOOL`, at the end, registers all of this.
"""

from mesosctl.facts import Facts
from mesosctl.facts.accounts import USER_LOGIN_FILE
from mesosctl.facts.proxy import LOGIN_FILE
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import File, FileReverted, OwnLines, Resource
from mesosctl.tasks.common import no_proxy, proxy_url, runtime_programs
from mesosctl.tasks.proxy.overrides import former_files, shell_values, syntax
from mesosctl.tasks.proxy.tools.tool import (
    ConfigFiles,
    ProbePhase,
    ProxyTool,
    RouteProbe,
    SettingsReader,
    WrittenFiles,
    excuse_networks,
    list_variables,
)
from mesosctl.templates import render

PROFILE = "/etc/profile.d/proxy.sh"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the desired state of the file that exports the variables: written, or removed if shells get no proxy."""
    return former_files.surround_with_copy(_build_profile(cluster, host, facts), facts)


def _build_profile(cluster: Cluster, host: Host, facts: Facts) -> File | FileReverted:
    if cluster.proxy.configured and cluster.proxy.tools.profile:
        return File(path=PROFILE, content=_render_profile(cluster, no_proxy.list_own_names(cluster, facts.proxy_files)))

    # An agent that has no file of its own reads this one when it starts (see `agent_environment.py`).
    return FileReverted(path=PROFILE, notify=(runtime_programs.AGENT.service,) if host.has(Role.AGENT) else ())


@once_per_cluster
def _render_profile(cluster: Cluster, own_names: tuple[str, ...]) -> str:
    return render(
        PROFILE,
        proxy_url.make_public_urls(cluster.proxy),
        no_proxy=no_proxy.format_for_environment(cluster, own_names),
        login_file=LOGIN_FILE if cluster.proxy.has_private_login else "",
        user_login_file=USER_LOGIN_FILE,
    )


# The part of `proxy show` that reads the variables. It uses two functions of the surrounding script. `as_login` runs a
# command with the variables of root's login shell, and `setting` reports a value to mesosctl. The inner shell gets a
# variable's name as `$0`, and `eval` prints the value of that variable.
_SHOW_SCRIPT = r"""
for _key in http_proxy https_proxy ftp_proxy no_proxy; do
	as_login sh -c 'eval "echo \"\${$0-}\""' $_key | setting profile $_key
done
"""

_TRY_CURL = r"""
try_curl() { run curl -sv -o /dev/null --max-time 5 "$1" | saw curl "$1"; }
"""

# The part of `proxy test` that asks Python's urllib whether it would use the proxy for each address. Each printed line
# begins with `$n saw`, which marks the line as a result for mesosctl.
_TRY_PYTHON = r"""
# Python's urllib tells its route without a request.
try_python() {
	run python3 -c '
import sys, urllib.parse, urllib.request
proxies = urllib.request.getproxies()
for address in sys.argv[2:]:
    parts = urllib.parse.urlsplit(address)
    proxy = proxies.get(parts.scheme)
    if proxy and not urllib.request.proxy_bypass(parts.netloc):
        proxy = urllib.parse.urlsplit(proxy if "//" in proxy else "//" + proxy)
        print(sys.argv[1], "saw python", address, f"via {proxy.hostname}:{proxy.port or 80}")
    else:
        print(sys.argv[1], "saw python", address, "direct")
' "$n" $addresses
}
"""


_OWN_LINES = OwnLines(
    ">((export |unset )?(https?|ftp|no)_proxy([= ]|$)|# shellcheck shell"
    "|case ..(https?|ftp)_proxy-. in|if . -o /etc/mesosctl-proxy)"
)

TOOL = ProxyTool(
    switch="profile",
    title="login shells",
    resources=resources,
    written=WrittenFiles(
        paths={PROFILE: _OWN_LINES},
        content="The proxy's variables",
        loss="Login shells have no proxy. Also set `proxy.tools.agent: true`, or tasks lose it too.",
    ),
    readers=(
        SettingsReader(
            name="profile", position=10, script=_SHOW_SCRIPT, list_declared=list_variables, is_always_installed=True
        ),
    ),
    probes=(
        RouteProbe(
            name="curl",
            position=10,
            command="curl",
            functions=_TRY_CURL,
            is_reported_if_missing=True,
        ),
        RouteProbe(
            name="python",
            position=70,
            command="python3",
            functions=_TRY_PYTHON,
            phase=ProbePhase.ONCE,
            call="try_python",
            # Python cannot bypass the proxy for a whole network in `no_proxy`, so the test tolerates that.
            find_excuse=excuse_networks,
        ),
    ),
    files=(
        ConfigFiles(paths=("/etc/profile.d/*.sh",), parse=shell_values.find_proxy_values),
        ConfigFiles(paths=("/etc/environment",), parse=syntax.find_in_environment),
    ),
)
