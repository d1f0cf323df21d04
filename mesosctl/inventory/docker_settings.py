"""Checks that the keys of an inventory agree about Docker's daemon.json."""

import re
from pathlib import PurePosixPath
from typing import Any

from mesosctl.errors import Severity
from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.model.shared_files import DAEMON_JSON
from mesosctl.settings.reader import KeyPath, SettingsReader


def check_docker_settings(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report each setting for daemon.json that another key of the inventory contradicts."""
    for key, value in (("mirrors", cluster.docker.mirrors), ("live_restore", cluster.docker.live_restore)):
        if value and reader.has_value(("docker", key)) and DAEMON_JSON in cluster.unmanaged_files:
            message = f"`docker.{key}` cannot be applied, because `unmanaged_files` lists {DAEMON_JSON}"
            expected = "only one of the two; the file's owner can add the setting instead"
            reader.report_at_path(("docker", key), message, expected=expected, involved=(("unmanaged_files",),))

    for host in cluster.with_role(Role.AGENT):
        for key, value in cluster.merge_docker_settings(host).items():
            path = host.origins.get(("docker_settings", key), ("docker", "settings", key))
            if conflict := _find_conflict(cluster, host, key, value, reader):
                message = f"Docker's `{key}` cannot be applied, because {conflict}"
                reader.report_at_path(path, message, expected="only one of the two")
            elif key == "log-opts" and isinstance(value, dict):
                _warn_of_overridden_log_limits(cluster, value, path, reader)


def _warn_of_overridden_log_limits(
    cluster: DeclaredCluster, options: dict[str, Any], path: KeyPath, reader: SettingsReader
) -> None:
    agent_sets_limits = re.search("[1-9]", cluster.tasks.log_size or "")  # 0B turns them off
    if agent_sets_limits and options.keys() & {"max-size", "max-file"}:
        message = "`max-size` and `max-file` apply only to containers that are not tasks"
        expected = "`tasks.log_size` and `tasks.log_files` for the logs of apps and jobs"
        reader.report_at_path(path, message, severity=Severity.WARNING, expected=expected)


def _find_conflict(cluster: DeclaredCluster, host: Host, key: str, value: Any, reader: SettingsReader) -> str:
    if DAEMON_JSON in cluster.unmanaged_files:
        return f"`unmanaged_files` lists {DAEMON_JSON}"
    if key == "registry-mirrors" and cluster.docker.mirrors:
        return "`docker.mirrors` sets it too"
    if key == "live-restore" and reader.has_value(("docker", "live_restore")) and value != cluster.docker.live_restore:
        return "`docker.live_restore` has another value"
    if key == "proxies" and cluster.proxy.configured and cluster.proxy.tools.docker:
        return "`proxy` sets Docker's proxy, unless `proxy.tools.docker` is false"
    if key == "data-root":
        agent = cluster.agent(host)
        for folder in (agent.work_dir, *(disk.path for disk in agent.disks)):
            if PurePosixPath(value).is_relative_to(folder) or PurePosixPath(folder).is_relative_to(value):
                return f"it overlaps with {folder}, which the agent uses as its `work_dir` or one of its `disks`"
    return ""
