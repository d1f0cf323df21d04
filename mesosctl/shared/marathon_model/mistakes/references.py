"""Finds references in an app's definition to volumes, variables, ports or other apps that do not exist.

It also finds secrets that are never used. Marathon accepts such a definition, but the app would not work as its author
expects. `marathon_model.review` calls `check_references`, and shows each resulting `Notice` to the user. A notice with
the code `NO_EFFECT` is only a warning. The other codes used here mark a probable mistake, which the user must fix or
explicitly accept.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from itertools import chain, islice

from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.app import App, AppVolume, PortMapping
from mesosctl.shared.marathon_model.group import Group, RunSpec, find_group, find_spec, parent
from mesosctl.shared.marathon_model.kept_label import sizes_before
from mesosctl.shared.marathon_model.mistakes.notice import Notice, did_you_mean
from mesosctl.shared.marathon_model.mistakes.vocabulary import find_closest_name
from mesosctl.shared.marathon_model.secrets import secret_uses

_PORT_VARIABLE = re.compile(r"\$(?:PORT([0-9]{1,4})\b|\{PORT([0-9]{1,4})\})")
_PLACEHOLDER = re.compile(r"\$\{([A-Z_][A-Z0-9_]*)(?::?[-?][^}]*)?\}|\$\(([A-Z_][A-Z0-9_]*)\)")
"""Matches a variable in the syntax that Compose or Kubernetes would substitute."""
_VARIABLE_IN_IMAGE = re.compile(r"\$\{[^}]*\}|\$\([^)]*\)|\$\w+|\{\{.*?\}\}")
"""Matches a variable of a shell, or of a template such as Helm's. No valid image name contains such a variable."""
_STANDARD_VARIABLE = re.compile(r"PORT|HOST\Z|MARATHON_|MESOS_")
"""Matches the names of the environment variables that every task gets, by their beginning."""
_ARCHIVE = re.compile(r"\.(zip|tar|tgz|tbz2|txz|gz|bz2|xz)\b")
_JOB_DEPENDENCY_ADVICE = "an app cannot wait for a job: if you mean a job, run it first with mesosctl job run"
_MAX_SEARCHED_LENGTH = 500
"""The most characters of an image name or a value in `env` that are searched for a variable."""
_MAX_CANDIDATES = 200
"""The most ids per group to search for a name that resembles a missing dependency."""


def check_references(spec: RunSpec, root: Group) -> Iterator[Notice]:
    """Yield a notice for each unused secret of an app or a pod, and for each dangling reference of an app.

    `root` is the tree of groups that contains the app or pod.
    """
    used = {use.local_name for use in secret_uses(spec)}
    for name in spec.secrets:
        if name not in used:
            fix = f"give it to a variable or a volume: {{secret: {name}}}"
            yield Notice(Code.NO_EFFECT, f"/secrets({name})", "does not reach the task", fix)

    if isinstance(spec, App):
        yield from _check_volumes(spec)
        yield from _check_port_variables(spec)
        yield from _check_env_placeholders(spec)
        yield from _check_image_name(spec)
        yield from _check_fetched_paths(spec)
        yield from _check_health_check_ports(spec)
        yield from _check_dependencies(spec, root)


def _check_volumes(app: App) -> Iterator[Notice]:
    """Yield notices for mounts that refer to nothing, and for persistent volumes that a Docker app never mounts.

    A relative `hostPath` must refer to something in the sandbox, such as a persistent volume or a fetched file.
    """
    docker = app.container.docker if app.container else None
    if docker and any(parameter.key == "volume-driver" for parameter in docker.parameters):
        # A relative hostPath may then be the name of one of the driver's volumes.
        return

    persistent_names = [volume.containerPath for volume in app.volumes if volume.persistent]
    fetched_files = [posixpath.basename(item.destPath or item.uri.partition("?")[0]) for item in app.fetch]
    in_sandbox = _list_sandbox_entries(app, fetched_files)
    unmounted = _find_unmounted_volumes(persistent_names, app)

    suggested_names = set()
    for index, volume in enumerate(app.volumes):
        if not volume.hostPath or volume.hostPath.startswith("/") or _get_first_segment(volume.hostPath) in in_sandbox:
            continue
        suggestion = find_closest_name(_get_first_segment(volume.hostPath), [*persistent_names, *fetched_files])
        if not suggestion:
            suggestion = unmounted[0] if unmounted else None
        suggested_names.add(suggestion)
        yield _make_unknown_volume_notice(app, volume, f"/container/volumes({index})/hostPath", suggestion)

    if docker:
        # If an update has added a volume and is then rolled back, Marathon keeps the volume without a mount. That is on
        # purpose, so it needs no notice. `sizes_before` reads the volumes' sizes before that update from a label, and
        # an added volume has the size 0 there.
        kept_by_rollback = {name for name, size in sizes_before(app.labels).items() if not size}
        # A volume that was suggested for a misspelt mount needs no second notice.
        yield from _report_unmounted_volumes(app, set(unmounted) - suggested_names - kept_by_rollback)


def _list_sandbox_entries(app: App, fetched_files: list[str]) -> set[str]:
    """Return the names of the files and directories that will exist in the sandbox.

    A relative `hostPath` must begin with one of these names.
    """
    volumes = (_get_first_segment(volume.containerPath) for volume in app.volumes if volume.hostPath is None)
    destinations = (_get_first_segment(item.destPath) for item in app.fetch if item.destPath)
    return {*volumes, *fetched_files, *destinations, ".", ".."}


def _find_unmounted_volumes(persistent: list[str], app: App) -> list[str]:
    """Return the persistent volumes that the app does not seem to use.

    A volume counts as used if a mount refers to it, or if the app's command or settings mention its name.
    """
    mounted = {_get_first_segment(volume.hostPath) for volume in app.volumes if volume.hostPath}
    return [name for name in persistent if name not in mounted and not _is_mentioned(name, app)]


def _report_unmounted_volumes(app: App, unmounted: set[str]) -> Iterator[Notice]:
    """Yield a notice for each of the `unmounted` volumes.

    A Docker container would see such a volume only in its sandbox, and not where the image keeps its data.
    """
    for index, volume in enumerate(app.volumes):
        name = volume.containerPath
        if volume.persistent and name in unmounted:
            message = f"is {name}, which the container sees only in its sandbox; the image's own data would be lost"
            fix = "write the absolute path at which the image keeps its data"
            yield Notice(Code.UNKNOWN_VOLUME, f"/container/volumes({index})/containerPath", message, fix)


def _make_unknown_volume_notice(app: App, volume: AppVolume, field: str, suggestion: str | None) -> Notice:
    """Return the notice for a mount whose relative `hostPath` refers to nothing in the sandbox."""
    problem = f"is {volume.hostPath}, which matches no persistent volume and no fetched file"
    if suggestion is None and any(item.extract and _ARCHIVE.search(item.destPath or item.uri) for item in app.fetch):
        return Notice(Code.NO_EFFECT, field, f"{problem}; it is empty unless a fetched archive contains it")
    if volume.mode == "RO":
        fix = did_you_mean(suggestion, "files on your machine are not sent; use a secret as a file, or fetch")
        return Notice(Code.UNKNOWN_VOLUME, field, f"{problem}, so it would be an empty directory", fix, suggestion)
    fix = did_you_mean(suggestion, "to keep the data, replace hostPath and mode with persistent: {size: MB}")
    return Notice(Code.UNKNOWN_VOLUME, field, f"{problem}, so its data would be lost at each restart", fix, suggestion)


def _get_first_segment(path: str) -> str:
    return posixpath.normpath(path).partition("/")[0]


def _is_mentioned(name: str, app: App) -> bool:
    """Return whether the app's command, arguments, environment or Docker options mention this sandbox directory."""
    docker = app.container.docker if app.container else None
    options = (parameter.value for parameter in (docker.parameters if docker else ()))
    texts = (app.cmd or "", *app.args, *map(str, app.env.values()), *options)
    return any(name in text for text in texts)


def _check_port_variables(app: App) -> Iterator[Notice]:
    """Yield a notice for each variable such as `$PORT1` in `cmd` that refers to a port which the app does not have."""
    port_count = len(app.ports)
    command = app.cmd or ""
    for number in dict.fromkeys(match[1] or match[2] for match in _PORT_VARIABLE.finditer(command)):
        name = f"PORT{number}"
        is_set_by_app = name in app.env or f"{name}=" in command
        if int(number) >= port_count and not is_set_by_app:
            suggestion = "$PORT0" if port_count == 1 else None
            message = f"uses ${name}, which would be empty: the app has no port with the index {number}"
            yield Notice(
                Code.UNKNOWN_REFERENCE, "/cmd", message, did_you_mean(suggestion, "ports count from 0"), suggestion
            )


def _check_env_placeholders(app: App) -> Iterator[Notice]:
    """Yield a notice for each value in `env` with a placeholder such as `${NAME}`, which Marathon does not substitute.

    If the task does have a variable NAME, the notice is only a warning, because some programs substitute variables
    themselves. A value with spaces may be a script or a template, so it is reported only if the whole value is one
    placeholder.
    """
    for name, value in app.env.items():
        if not isinstance(value, str):
            continue
        is_one_word = len(value.split(maxsplit=1)) == 1 and len(value) <= _MAX_SEARCHED_LENGTH
        match = _PLACEHOLDER.search(value) if is_one_word else _PLACEHOLDER.fullmatch(value)
        if match:
            variable = match[1] or match[2]
            task_has_variable = _STANDARD_VARIABLE.match(variable) or (variable in app.env and variable != name)
            code = Code.NO_EFFECT if task_has_variable else Code.UNKNOWN_REFERENCE
            message = f"reaches the task as it is written: {variable} is not substituted"
            fix = f"write the value, use a secret, set it in cmd, or write ${{var.{variable}}} and pass --var"
            yield Notice(code, f"/env({name})", message, fix)


def _check_image_name(app: App) -> Iterator[Notice]:
    """Yield a notice if the Docker image's name contains a variable, or ends as if a variable had been empty."""
    docker = app.container.docker if app.container else None
    if docker and (match := _VARIABLE_IN_IMAGE.search(docker.image[:_MAX_SEARCHED_LENGTH])):
        message = f"cannot be pulled: {match[0]} is not substituted"
        name = (re.findall(r"[A-Za-z_]\w*", match[0].partition(":")[0]) or ["TAG"])[-1]
        fix = f"write the value, or write ${{var.{name}}} and pass --var {name}=VALUE to mesosctl"
        yield Notice(Code.UNKNOWN_REFERENCE, "/container/docker/image", message, fix)
    elif docker and docker.image.endswith((":", "@", "/")):
        fix = "write the complete name; if a variable was meant to fill in the rest, that variable is empty"
        yield Notice(Code.UNKNOWN_REFERENCE, "/container/docker/image", f"is incomplete: {docker.image}", fix)


def _check_fetched_paths(app: App) -> Iterator[Notice]:
    """Yield a notice for each path in `fetch` that is relative to the user's folder or home.

    Other relative paths are left alone, because an agent with the flag `frameworks_home` can resolve them.
    """
    for index, item in enumerate(app.fetch):
        if item.uri.startswith(("./", "../", "~/")):
            message = f"{item.uri} would not be found: `fetch` runs on the agent, not in your folder"
            fix = "give the file's URL, or an absolute path that exists on every agent"
            yield Notice(Code.UNKNOWN_REFERENCE, f"/fetch({index})/uri", message, fix)


def _check_health_check_ports(app: App) -> Iterator[Notice]:
    """Yield a notice for each health check whose `port` was probably meant as a port of the container.

    In Kubernetes, a check's `port` is a port inside the container. But when Marathon runs a check, it connects to that
    port on the agent's host.
    """
    if app.network != "container/bridge":
        return

    mappings = [port for port in app.ports if isinstance(port, PortMapping)]
    container_ports = [port.containerPort for port in mappings]
    for index, check in enumerate(app.healthChecks):
        is_published = any(port.hostPort == check.port for port in mappings)
        is_run_by_marathon = check.protocol in ("HTTP", "HTTPS", "TCP")
        is_container_port = check.port in container_ports
        if is_run_by_marathon and check.port and is_container_port and not is_published:
            message = f"checks port {check.port} of the agent, not that of the container"
            fix = f"replace it with portIndex: {container_ports.index(check.port)}"
            yield Notice(Code.UNKNOWN_REFERENCE, f"/healthChecks({index})/port", message, fix)


def _check_dependencies(app: App, root: Group) -> Iterator[Notice]:
    """Yield a notice for each dependency that does not exist.

    The notice is a probable mistake if a similar id exists, and otherwise a warning.
    """
    for id in app.dependencies:
        if not (find_spec(root, id) or find_group(root, id)):
            suggestion = _find_similar_id(id, app, root)
            code = Code.UNKNOWN_REFERENCE if suggestion else Code.NO_EFFECT
            message = f"lists {id}, which does not exist, so the app does not wait for it"
            yield Notice(code, "/dependencies", message, did_you_mean(suggestion, _JOB_DEPENDENCY_ADVICE), suggestion)


def _find_similar_id(id: str, app: App, root: Group) -> str | None:
    """Return the id of an app or a pod with a name similar to the missing dependency `id`, or None.

    The search covers the group of the missing id, the app's own group, and the root group, in that order.
    """
    for group in filter(None, (find_group(root, parent(id)), find_group(root, parent(app.id)), root)):
        neighbours = islice(chain(group.apps, group.pods), _MAX_CANDIDATES)
        ids_by_name = {posixpath.basename(other): other for other in neighbours if other != app.id}
        if closest_name := find_closest_name(posixpath.basename(id), ids_by_name):
            return ids_by_name[closest_name]
    return None
