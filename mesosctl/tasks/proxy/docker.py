"""Sets the proxy that Docker uses to pull images on an agent's host.

The proxy goes into a drop-in for Docker's systemd unit. Older setups use /etc/sysconfig/docker instead, but the units
of current Docker packages no longer read that file. mesosctl writes /etc/sysconfig/docker only on hosts where Docker
still reads it. For the formats, see Environment= and EnvironmentFile= in systemd.exec(5).
"""

from dataclasses import replace
from urllib.parse import urlsplit

from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import DOCKER_LOGIN_FILE, ProxyFiles
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.shared_files import DAEMON_JSON
from mesosctl.resources.types import Block, File, FileReverted, OwnLines, Resource
from mesosctl.tasks.common import no_proxy, proxy_url
from mesosctl.tasks.docker import containers, restart
from mesosctl.tasks.proxy import docker_nodes, go_proxy
from mesosctl.tasks.proxy.overrides import former_files, shell_values, syntax
from mesosctl.tasks.proxy.tools.settings import (
    Setting,
)
from mesosctl.tasks.proxy.tools.tool import (
    ConfigFiles,
    ProbePhase,
    ProxyTool,
    RouteProbe,
    SettingsReader,
    WrittenFiles,
    list_shown_urls,
)
from mesosctl.templates import render

DROP_IN = "/etc/systemd/system/docker.service.d/http-proxy.conf"
SYSCONFIG = "/etc/sysconfig/docker"
DEBIAN_DEFAULTS = "/etc/default/docker"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return Docker's files with the proxy, and the restart that makes Docker read them."""
    is_on = cluster.proxy.configured and cluster.proxy.tools.docker and host.has(Role.AGENT)
    drop_in = _build_drop_in(cluster, facts, is_on=is_on)
    files = [*former_files.surround_with_copy(drop_in, facts), *_build_environment_blocks(cluster, facts, is_on=is_on)]

    desired: list[Resource] = []
    login = _render_login(cluster) if isinstance(drop_in, File) and cluster.proxy.has_private_login else ""
    if login:
        desired.append(File(path=DOCKER_LOGIN_FILE, content=login, mode="0600", notify=drop_in.notify))
    elif DOCKER_LOGIN_FILE in facts.ownership.paths:
        desired.append(FileReverted(path=DOCKER_LOGIN_FILE, notify=drop_in.notify))

    has_new_login = login != facts.proxy_files.docker.get(DOCKER_LOGIN_FILE, "")
    for file in files:
        desired += [file] if has_new_login else _postpone_restart_for_nodes(cluster, facts, file)
    desired = list(dict.fromkeys(desired))  # both files may have added the same note

    # Docker reads the proxy only when it starts. On a host that is no longer an agent, a running Docker is also
    # restarted, so that it drops the proxy.
    if host.has(Role.AGENT) or facts.docker_engine.running:
        desired += restart.resources(
            facts, tasks_fail_on_restart=containers.has_tasks_that_fail_on_restart(cluster, host)
        )
    return desired


def _build_drop_in(cluster: Cluster, facts: Facts, *, is_on: bool) -> File | FileReverted:
    service = facts.docker_engine.service
    path = DROP_IN.replace("docker.service", f"{service}.service")

    if not is_on or facts.init != "systemd":
        return FileReverted(path=path, notify=(service,))
    content = _render_drop_in(cluster, no_proxy.list_own_names(cluster, facts.proxy_files))
    return File(path=path, content=content, mode="0600", notify=(service,))


def _build_environment_blocks(cluster: Cluster, facts: Facts, *, is_on: bool) -> list[Resource]:
    """Return mesosctl's block of lines for Docker's file of environment variables, or [] if Docker reads no such file.

    If the proxy is off, the block is empty, which removes the block from the file.
    """
    has_init_script = facts.init != "systemd"
    if has_init_script:
        path = SYSCONFIG if facts.family == "redhat" else DEBIAN_DEFAULTS
    elif SYSCONFIG in facts.docker_unit_files:
        # Docker's unit reads this file, and an old proxy in the file would override the drop-in.
        path = SYSCONFIG
    else:
        return []

    own_names = no_proxy.list_own_names(cluster, facts.proxy_files)
    content = _render_environment(cluster, own_names, export=has_init_script) if is_on else ""
    return [Block(path=path, name="proxy", content=content, mode="0600", notify=(facts.docker_engine.service,))]


def _postpone_restart_for_nodes(cluster: Cluster, facts: Facts, file: Resource) -> list[Resource]:
    """Return the resources for one of Docker's files. If only the nodes in NO_PROXY change, Docker is not restarted.

    A restart may stop containers, which is too high a price each time a host joins or leaves. So the file is written,
    but takes effect only at Docker's next restart. The result may then also have a reload of systemd, and a note for
    the operator.
    """
    if not isinstance(file, File | Block) or not file.content:
        return [file]
    current_text = facts.proxy_files.docker.get(file.path, "")
    desired_text = file.content
    if docker_nodes.lacks_settings(current_text, desired_text):
        return [file]

    if isinstance(file, Block) or "Written by mesosctl" in current_text:
        current_text, desired_text = map(docker_nodes.select_own_lines, (current_text, desired_text))
    if not docker_nodes.differs_only_in_nodes(cluster, current_text, desired_text):
        return [file]

    # `notify` lists the services to restart when the file changes. Move Docker from there to `postponed`.
    desired: list[Resource] = [replace(file, notify=(), postponed=file.notify)]

    drop_in_changes = isinstance(file, File) and current_text != desired_text
    if drop_in_changes:
        desired.append(docker_nodes.make_systemd_reload(facts.docker_engine.service))

    nodes_change = docker_nodes.parse_no_proxy(current_text) != docker_nodes.parse_no_proxy(file.content)
    if nodes_change and facts.docker_engine.running:
        desired.append(docker_nodes.make_postponement_note())
    return desired


@once_per_cluster
def _render_drop_in(cluster: Cluster, own_names: tuple[str, ...]) -> str:
    return render(
        DROP_IN,
        proxy_url.make_public_urls(cluster.proxy),
        login_file=DOCKER_LOGIN_FILE if cluster.proxy.has_private_login else "",
        no_proxy=no_proxy.format_for_docker(cluster, own_names),
        node_count=len(no_proxy.list_added_for_docker(cluster, own_names)),
    )


def _render_login(cluster: Cluster) -> str:
    """Return the file with the credentials. It is separate, because systemd shows a drop-in's variables to everyone."""
    return render(DOCKER_LOGIN_FILE, proxy_url.make_urls(cluster.proxy))


@once_per_cluster
def _render_environment(cluster: Cluster, own_names: tuple[str, ...], *, export: bool) -> str:
    """Return mesosctl's block for the environment file: in shell syntax with `export`, and otherwise in systemd's."""
    return render(
        SYSCONFIG,
        proxy_url.make_urls(cluster.proxy),
        no_proxy=no_proxy.format_for_docker(cluster, own_names),
        node_count=len(no_proxy.list_added_for_docker(cluster, own_names)),
        export=export,
    )


def _list_expected_settings(cluster: Cluster, files: ProxyFiles) -> dict[str, str]:
    """Return the settings that `proxy show` expects the daemon to report, by key."""
    urls = list_shown_urls(cluster)
    exceptions = no_proxy.format_for_docker(cluster, no_proxy.list_own_names(cluster, files))
    return {"HTTPProxy": urls["http"], "HTTPSProxy": urls["https"], "NoProxy": exceptions}


def _waits_for_restart(cluster: Cluster, files: ProxyFiles, key: str, value: str, declared: str) -> bool:
    """Return whether the daemon's setting `key` differs from the inventory only because its restart was postponed.

    `value` is what the running daemon reports, and `declared` is what the inventory asks for. Two conditions must hold:
    Docker's file already has the declared value, and the two values differ only in the nodes of NO_PROXY.
    """
    if key != "NoProxy":
        return False
    is_written = any(",".join(docker_nodes.parse_no_proxy(text)) == declared for text in files.docker.values())
    return is_written and docker_nodes.looks_like_declared_plus_nodes(cluster, value.split(","))


def _find_proxy(answer: PrintedValues, url: str) -> str | None:
    """Return HOST:PORT of the proxy that the daemon would use for a URL, by the rules of Go's HTTP library.

    `answer` is the host's output, with the settings that the daemon reports. Return "" for a direct connection, and
    None if the daemon is not running.
    """
    settings = dict(answer.pairs("docker"))
    if not settings:
        return None  # the daemon does not run

    proxy = go_proxy.proxy_for(
        url,
        http=settings.get("HTTPProxy", ""),
        https=settings.get("HTTPSProxy", ""),
        no_proxy=settings.get("NoProxy", ""),
    )
    if not proxy:
        return ""
    parts = urlsplit(proxy if "//" in proxy else f"//{proxy}")
    return f"{parts.hostname}:{parts.port or 80}"


def _find_excuse(cluster: Cluster, target: str) -> str:
    """Return why it is acceptable that Docker uses the proxy for `target`, or "" if `proxy test` should report that.

    Docker's restart may have been postponed after mesosctl added an entry, such as a node that joined.
    """
    is_added = not no_proxy.list_declared_exceptions(cluster).covers(target)
    return "it was started without this address in its NO_PROXY" if is_added else ""


def _parse_environment(text: str) -> list[Setting]:
    """Return the settings in a file of variables, which either an init script or systemd reads."""
    return list(shell_values.find_proxy_values(text)) or list(syntax.find_in_docker_environment(text))


# The part of `proxy show` that asks the running daemon for its settings. It uses functions of the surrounding script:
# `has` tests whether a program is installed, `docker_says` prints the daemon's settings as `KEY VALUE` lines, and
# `tell` and `setting` each report a value to mesosctl.
_SHOW_SCRIPT = r"""
if has docker; then
	tell tool docker
	docker_says | while read -r _key _value; do printf '%s\n' "$_value" | setting docker "$_key"; done
fi
"""


_DROP_IN_LINES = OwnLines(
    '>(environment="?(https?|no)_proxy=|environmentfile=-/etc/mesosctl|# nodes at the end)', headers=r"^\["
)
_ENVIRONMENT_LINES = OwnLines(">((export )?(https?|no)_proxy=|# nodes at the end)")

TOOL = ProxyTool(
    switch="docker",
    title="Docker",
    role=Role.AGENT,
    resources=resources,
    written=WrittenFiles(
        paths={DROP_IN: _DROP_IN_LINES, DEBIAN_DEFAULTS: _ENVIRONMENT_LINES, SYSCONFIG: _ENVIRONMENT_LINES},
        content="The proxy",
        loss="Docker pulls images without the proxy.",
    ),
    readers=(
        SettingsReader(
            name="docker",
            position=70,
            script=_SHOW_SCRIPT,
            list_declared=_list_expected_settings,
            waits_for_restart=_waits_for_restart,
        ),
    ),
    probes=(
        RouteProbe(
            name="docker",
            position=90,
            command="docker",
            phase=ProbePhase.ASK_SERVICE,
            # The prefix `$n docker` marks each line as a value for `_find_proxy`.
            call='docker_says | sed "s/^/$n docker /"',
            is_reported_if_missing=True,
            reads_variables=False,
            find_excuse=_find_excuse,
            find_proxy=_find_proxy,
        ),
    ),
    files=(
        ConfigFiles(paths=("/etc/systemd/system/docker.service.d/*.conf",), parse=syntax.find_in_docker_unit),
        ConfigFiles(paths=(SYSCONFIG, DEBIAN_DEFAULTS), parse=_parse_environment),
        ConfigFiles(paths=(DAEMON_JSON,), parse=syntax.find_in_daemon_json),
    ),
)
