"""Facts about the Docker engine of a host: how it was installed, how it is configured, and whether it runs.

`facts/docker.sh` collects them on the host. `mesosctl.engine.gather` calls `variables` for that script's input, and
`read` to parse its output.
"""

import base64
import json
import re
from dataclasses import field
from datetime import UTC, datetime
from typing import Any, NamedTuple

from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.support.frozen import frozen

TASK_CONTAINER = re.compile(r"mesos-[0-9a-f]{8}-[0-9a-f]{4}-|mesosctl-probe-")

PARSER = "/usr/local/lib/mesosctl-apparmor/apparmor_parser"
PARSER_DROP_IN = "/etc/systemd/system/docker.service.d/00-mesosctl-apparmor.conf"
"""It sorts first, so that it overrides no drop-in of the site."""


class AptSource(NamedTuple):
    """A package source of apt, as written in a file."""

    file: str
    address: str
    """The address without a trailing slash."""
    release: str
    component: str


@frozen(kw_only=True)
class EngineRestart:
    """A restart of the Docker engine, with the containers that exited during it and have not been started since."""

    time: datetime
    """When the engine began to stop, by the host's clock."""
    stopped_tasks: tuple[str, ...] = ()
    """The ids of the Mesos tasks among those containers."""
    stopped_containers: tuple[str, ...] = ()
    """The names of the containers that are not tasks."""


@frozen(kw_only=True)
class DockerFacts:
    """The facts about a host's Docker engine.

    If no engine is installed, `path` is "", and the fields that describe the engine are meaningless.
    """

    path: str = ""
    """Path of dockerd."""
    package: str = ""
    """Package that the engine belongs to: docker.io, docker-ce, moby-engine, snap …; "" if it belongs to none."""
    package_version: str = ""
    ours: bool = False
    """Whether mesosctl installed that package."""
    is_started_by_us: bool = False
    """Whether mesosctl has ever started or enabled the engine's service."""
    service: str = "docker"
    """The engine's unit, without the suffix."""
    client: str = ""
    """The `docker` command, "" if there is none."""
    running: bool = False
    """Whether the daemon's process exists."""
    restarting: bool = False
    """Whether an earlier run of mesosctl began to restart the daemon, and ended before the daemon was seen to be up."""
    version: str = ""
    """Version of the running daemon, "" if it does not respond."""
    live_restore: bool | None = None
    """Whether Docker's option live-restore is on, so that containers survive a restart of the daemon.

    It is None if the daemon does not respond.
    """
    has_live_restore_flag: bool = False
    """Whether the daemon's command line turns live-restore on."""
    own_live_restore: str = ""
    """The record of mesosctl's permanent live-restore. `tasks/docker/daemon_state.py` explains all the records."""
    stop_commands: tuple[str, ...] = ()
    """The `ExecStop` entries that systemd has loaded for docker.service, as `systemctl show` prints them."""
    swarm: bool = False
    """Whether the daemon is a member of a swarm, which rules out live-restore."""
    config: str = "/etc/docker/daemon.json"
    """The daemon's configuration file, which need not exist."""
    settings: str | None = None
    """The content of the `config` file, or None if the file does not exist."""
    is_config_ours: bool = False
    """Whether mesosctl has created the `config` file."""
    own_mirrors: tuple[str, ...] = ()
    own_settings: dict[str, Any] = field(default_factory=dict, hash=False)
    pending_change: dict[str, Any] = field(default_factory=dict, hash=False)
    flags: tuple[str, ...] = ()
    """The options of the daemon's command line, without their values."""
    info: dict[str, Any] = field(default_factory=dict, hash=False)
    """The output of `docker info`. Like `has_data`, it is collected only for mirrors and `docker.settings`."""
    has_data: bool = False
    """Whether the engine has containers, images or volumes."""
    has_started: bool = False
    """Whether Docker has ever run on this host, judging by its data folders. It may have been uninstalled since."""
    containerd_root: str = "/var/lib/containerd"
    has_containerd_images: bool = False
    """Whether Docker has images in `containerd_root`. Both are collected only if `data-root` is set."""
    dependent_units: tuple[str, ...] = ()
    """The active systemd units that stop with the engine, directly or through other units."""
    site_containers: tuple[str, ...] = ()
    """The containers other than tasks: the running ones if the engine is `ours`, and all if it `is_started_by_us`.

    In the second case, those that mesosctl has woken with the engine are left out.
    """
    containers: tuple[str, ...] = ()
    """The running containers, which a restart of the daemon would stop.

    This is empty if live-restore is on, unless the `config` file turns it off.
    Each container is listed by the id of its Mesos task, or else by its name.
    """
    recent_restart: EngineRestart | None = None
    """The engine's last restart, if that was within the last hour. Only `check` and `doctor` collect this."""
    bridge_mtu: int | None = None
    """The MTU of containers on the default bridge of the running engine. Only `check` and `doctor` collect it."""
    no_forwarding_file: str = ""
    """The sysctl file that switches IP forwarding off. Only `check` and `doctor` collect it."""
    blocking_chains: tuple[str, ...] = ()
    """The forward chains that drop all of the containers' packets, as `TABLE CHAIN`. Only `check` collects them."""
    sources: tuple[AptSource, ...] = ()
    """The apt sources that point to Docker's repository. The source that mesosctl has written is left out."""
    uses_centos_8_folder: bool = False
    """Whether the host's docker-ce.repo points to the folder linux/centos/8 of Docker's repository."""
    separate_client: bool = False
    """Whether the distribution ships the client in the package docker-cli, and not in docker.io.

    This cannot be detected on a host that has not downloaded apt's package lists.
    """
    has_addrtype_module: bool = False
    """Whether the running kernel has the module xt_addrtype without a package that mesosctl has installed.

    It is collected only for kernels of RHEL 10 and later.
    """
    lacks_apparmor_parser: bool = False
    """Whether the kernel has AppArmor, but the host has neither its parser, nor an engine whose profile is loaded."""
    apparmor_paths: tuple[str, ...] = ()
    """Those of `PARSER`, its folder and `PARSER_DROP_IN` that exist. See `tasks/docker/apparmor.py`."""
    podman: bool = False
    """Whether no engine is installed, and `docker` is a command of Podman."""

    @property
    def release(self) -> tuple[int, ...]:
        """The first two numbers of `version`."""
        return tuple(map(int, re.findall(r"\d+", self.version)[:2]))

    @property
    def is_damaged_by_reload(self) -> bool:
        """Whether a reload makes the daemon forget the addresses of `host-gateway` and `dns` (moby issue 52056)."""
        return (28, 0) <= self.release <= (29, 2)

    @property
    def description(self) -> str:
        """The engine as the operator knows it: its package and version."""
        if self.package:
            return f"{self.package} {self.package_version}".strip()
        return f"{self.path} {self.version}".strip()


def variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the shell variables that `facts/docker.sh` reads.

    `docker_repository` is the URL, without its scheme, that the script searches apt's sources for. `docker_declared`
    is "1" if the host should have mirrors or `docker.settings`, and `docker_root` is its `data-root`. All are empty
    unless the host is an agent.
    """
    repository = cluster.docker.repository.partition("://")[2].rstrip("/")
    is_declared = cluster.docker.mirrors or cluster.merge_docker_settings(host)
    return {
        "docker_repository": f"{repository}/linux/" if host.has(Role.AGENT) else "",
        "docker_declared": "1" if is_declared and host.has(Role.AGENT) else "",
        "docker_root": get_declared_root(cluster, host),
    }


def get_declared_root(cluster: Cluster, host: Host) -> str:
    """Return the `data-root` that the inventory gives a host, or ""."""
    return str(cluster.merge_docker_settings(host).get("data-root", "")) if host.has(Role.AGENT) else ""


def read(answer: PrintedValues) -> DockerFacts:
    """Parse the output of `facts/docker.sh`, which consists of `KEY VALUE` lines."""
    package, _, package_version = answer.first("docker_package").partition(" ")
    # A daemon whose containers or units cannot be listed counts as not responding, so its values are left empty.
    state = "" if answer.first("docker_client_failed") else answer.first("docker_info")
    live_restore, swarm, version = [*state.split(), "", "", ""][:3]
    settings = answer.all("docker_settings")
    info = _parse_object(answer.first("docker_report"))
    names = set(answer.all("docker_name")) - set(answer.first("docker_woken").split())
    defaults = DockerFacts()

    return DockerFacts(
        path=answer.first("docker_path"),
        package=package,
        package_version=package_version,
        ours=bool(answer.first("docker_ours")),
        is_started_by_us=bool(answer.first("docker_started_by_us")),
        service=answer.first("docker_service") or defaults.service,
        client=answer.first("docker_client"),
        running=bool(answer.first("docker_pid")),
        restarting=bool(answer.first("docker_restarting")),
        version=version,
        live_restore={"true": True, "false": False}.get(live_restore),
        has_live_restore_flag=bool(answer.first("docker_live_restore_flag")),
        own_live_restore=answer.first("docker_own_live-restore"),
        stop_commands=tuple(answer.all("docker_stop_command")),
        swarm=swarm not in ("", "inactive"),
        config=answer.first("docker_config") or defaults.config,
        settings=base64.b64decode(settings[0]).decode(errors="surrogateescape") if settings else None,
        is_config_ours=bool(answer.first("docker_created")),
        own_mirrors=tuple(answer.first("docker_own_mirrors").split()),
        own_settings=_parse_object(answer.first("docker_own_settings")),
        pending_change=_parse_object(answer.first("docker_own_settings.pending")),
        flags=tuple(answer.all("docker_flag")),
        info=info,
        has_data=bool(answer.first("docker_data") or info.get("Containers") or info.get("Images")),
        has_started=bool(answer.first("docker_has_started") or answer.first("docker_containerd_images")),
        containerd_root=answer.first("docker_containerd_root") or defaults.containerd_root,
        has_containerd_images=bool(answer.first("docker_containerd_images")),
        dependent_units=tuple(sorted(answer.all("docker_unit"))),
        site_containers=tuple(sorted(name for name in names if not TASK_CONTAINER.match(name))),
        containers=tuple(sorted(task or name for name, task in answer.pairs("docker_container"))),
        recent_restart=_parse_recent_restart(answer),
        no_forwarding_file=answer.first("no_forwarding"),
        blocking_chains=tuple(answer.all("blocking_chain")),
        bridge_mtu=int(mtu) if (mtu := answer.first("docker_mtu")).isdecimal() else None,
        sources=tuple(AptSource(*words) for line in answer.all("docker_source") if len(words := line.split()) == 4),
        uses_centos_8_folder=bool(answer.first("docker_centos_8")),
        separate_client=bool(answer.first("docker_cli")),
        has_addrtype_module=bool(answer.first("docker_addrtype")),
        lacks_apparmor_parser=bool(answer.first("docker_lacks_parser")),
        apparmor_paths=tuple(answer.all("docker_apparmor_path")),
        podman=bool(answer.first("docker_podman")),
    )


def _parse_object(text: str) -> dict[str, Any]:
    try:
        return dict(json.loads(text))
    except TypeError, ValueError:
        return {}


def _parse_recent_restart(answer: PrintedValues) -> EngineRestart | None:
    """Parse the lines `docker_restart STOPPED STARTED` and `docker_exited TIME NAME [TASK]`.

    All times are in UTC, in the form 2026-01-31T12:00:00. Docker's times continue with a fraction of a second.
    """
    try:
        stopped, started = answer.first("docker_restart").split()
        time = datetime.fromisoformat(stopped).replace(tzinfo=UTC)
    except ValueError:
        return None

    tasks, containers = [], []
    for exited, description in answer.pairs("docker_exited"):
        name, _, task = description.strip().partition(" ")
        if not stopped <= exited[: len(started)] <= started:
            continue
        if task:
            tasks.append(task)
        else:
            containers.append(name.removeprefix("/"))
    return EngineRestart(time=time, stopped_tasks=tuple(sorted(tasks)), stopped_containers=tuple(sorted(containers)))
