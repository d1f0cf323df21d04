"""Names in an app that refer to nothing: volumes, variables, secrets and dependencies."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from itertools import islice

from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.app import App, AppVolume, PortMapping
from mesosctl.shared.marathon_model.group import Group, RunSpec, find_group, find_spec, parent
from mesosctl.shared.marathon_model.kept_label import sizes_before
from mesosctl.shared.marathon_model.mistakes.notice import Notice, did_you_mean
from mesosctl.shared.marathon_model.mistakes.vocabulary import closest
from mesosctl.shared.marathon_model.secrets import secret_uses

_PORT_VARIABLE = re.compile(r"\$(?:PORT([0-9]{1,4})\b|\{PORT([0-9]{1,4})\})")
_PLACEHOLDER = re.compile(r"\$\{([A-Z_][A-Z0-9_]*)(?::?[-?][^}]*)?\}|\$\(([A-Z_][A-Z0-9_]*)\)")
"""A variable as Compose and Kubernetes substitute it."""
_IN_IMAGE = re.compile(r"\$\{[^}]*\}|\$\([^)]*\)|\$\w+|\{\{.*?\}\}")
"""No image's name can contain a variable of a shell, or of a template such as Helm's."""
_OF_EVERY_TASK = re.compile(r"PORT|HOST\Z|MARATHON_|MESOS_")
_ARCHIVE = re.compile(r"\.(zip|tar|tgz|tbz2|txz|gz|bz2|xz)\b")
_IF_A_JOB = "no app can wait for a job: if it is one, run it first with mesosctl job run"
_LONGEST_WORD = 500
"""Characters that are searched for a variable."""
_MOST_CANDIDATES = 200
"""Ids that a dependency is compared with."""


def dangling(spec: RunSpec, root: Group) -> Iterator[Notice]:
    """`root` is the tree that the app or pod is in."""
    used = {use.local_name for use in secret_uses(spec)}
    for name in spec.secrets:
        if name not in used:
            fix = f"give it to a variable or a volume: {{secret: {name}}}"
            yield Notice(Code.NO_EFFECT, f"/secrets({name})", "does not reach the task", fix)
    if isinstance(spec, App):
        yield from _volumes(spec)
        yield from _port_variables(spec)
        yield from _placeholders(spec)
        yield from _image_placeholder(spec)
        yield from _check_ports(spec)
        yield from _dependencies(spec, root)


def _volumes(app: App) -> Iterator[Notice]:
    docker = app.container.docker if app.container else None
    if docker and any(parameter.key == "volume-driver" for parameter in docker.parameters):
        return  # the driver knows the names
    persistent = [volume.containerPath for volume in app.volumes if volume.persistent]
    files = [posixpath.basename(item.destPath or item.uri.partition("?")[0]) for item in app.fetch]
    in_sandbox = _sandbox_entries(app, files)
    unmounted = _unmounted(persistent, app)
    suggested = set()
    for index, volume in enumerate(app.volumes):
        if volume.hostPath and not volume.hostPath.startswith("/") and _top(volume.hostPath) not in in_sandbox:
            near = closest(_top(volume.hostPath), [*persistent, *files]) or next(iter(unmounted), None)
            suggested.add(near)
            yield _unknown_volume(app, volume, f"/container/volumes({index})/hostPath", near)
    if docker:
        # A volume that was suggested for a misspelt mount needs no second notice.
        # One that a rollback has kept is unmounted on purpose.
        added_by_release = {name for name, size in sizes_before(app.labels).items() if not size}
        yield from _volumes_outside_image(app, set(unmounted) - suggested - added_by_release)


def _sandbox_entries(app: App, fetched_files: list[str]) -> set[str]:
    """The names that a relative `hostPath` can begin with."""
    volumes = (_top(volume.containerPath) for volume in app.volumes if volume.hostPath is None)
    destinations = (_top(item.destPath) for item in app.fetch if item.destPath)
    return {*volumes, *fetched_files, *destinations, ".", ".."}


def _unmounted(persistent: list[str], app: App) -> list[str]:
    """The persistent volumes that no mount refers to, and that the program is not told about."""
    mounted = {_top(volume.hostPath) for volume in app.volumes if volume.hostPath}
    return [name for name in persistent if name not in mounted and not _is_mentioned(name, app)]


def _volumes_outside_image(app: App, unmounted: set[str]) -> Iterator[Notice]:
    for index, volume in enumerate(app.volumes):
        name = volume.containerPath
        if volume.persistent and name in unmounted:
            message = f"is {name}, which the container sees only in its sandbox; the image's own data would be lost"
            fix = "write the absolute path at which the image keeps its data"
            yield Notice(Code.UNKNOWN_VOLUME, f"/container/volumes({index})/containerPath", message, fix)


def _unknown_volume(app: App, volume: AppVolume, field: str, near: str | None) -> Notice:
    nothing = f"is {volume.hostPath}, which names no persistent volume and no fetched file"
    if near is None and any(item.extract and _ARCHIVE.search(item.destPath or item.uri) for item in app.fetch):
        return Notice(Code.NO_EFFECT, field, f"{nothing}; it is empty unless a fetched archive contains it")
    if volume.mode == "RO":
        fix = did_you_mean(near, "files on your machine are not sent; use a secret as a file, or fetch")
        return Notice(Code.UNKNOWN_VOLUME, field, f"{nothing}, so it would be an empty directory", fix, near)
    fix = did_you_mean(near, "to keep the data, replace hostPath and mode with persistent: {size: MB}")
    return Notice(Code.UNKNOWN_VOLUME, field, f"{nothing}, so its data would be lost at each restart", fix, near)


def _top(path: str) -> str:
    return posixpath.normpath(path).partition("/")[0]


def _is_mentioned(name: str, app: App) -> bool:
    """Whether the program may have been told to use this directory of its sandbox."""
    docker = app.container.docker if app.container else None
    options = (parameter.value for parameter in (docker.parameters if docker else ()))
    texts = (app.cmd or "", *app.args, *map(str, app.env.values()), *options)
    return any(name in text for text in texts)


def _port_variables(app: App) -> Iterator[Notice]:
    count, command = len(app.ports), app.cmd or ""
    for number in dict.fromkeys(match[1] or match[2] for match in _PORT_VARIABLE.finditer(command)):
        name = f"PORT{number}"
        if int(number) >= count and name not in app.env and f"{name}=" not in command:
            near = "$PORT0" if count == 1 else None
            message = f"uses ${name}, which would be empty: the app has no port with the index {number}"
            yield Notice(Code.UNKNOWN_REFERENCE, "/cmd", message, did_you_mean(near, "ports count from 0"), near)


def _placeholders(app: App) -> Iterator[Notice]:
    """Some frameworks substitute variables themselves, which works if the task has the variable.

    A value with spaces is left alone, because it may be a script or a template.
    """
    for name, value in app.env.items():
        if not isinstance(value, str):
            continue
        is_one_word = len(value.split(maxsplit=1)) == 1 and len(value) <= _LONGEST_WORD
        if match := _PLACEHOLDER.search(value) if is_one_word else _PLACEHOLDER.fullmatch(value):
            variable = match[1] or match[2]
            task_has_it = _OF_EVERY_TASK.match(variable) or (variable in app.env and variable != name)
            code = Code.NO_EFFECT if task_has_it else Code.UNKNOWN_REFERENCE
            message = f"reaches the task as it is written: {variable} is not substituted"
            yield Notice(code, f"/env({name})", message, "write the value, use a secret, or set it in cmd")


def _image_placeholder(app: App) -> Iterator[Notice]:
    docker = app.container.docker if app.container else None
    if docker and (match := _IN_IMAGE.search(docker.image[:_LONGEST_WORD])):
        message = f"cannot be pulled: {match[0]} is not substituted"
        fix = "write the value, or substitute it first, with envsubst or sed"
        yield Notice(Code.UNKNOWN_REFERENCE, "/container/docker/image", message, fix)
    elif docker and docker.image.endswith((":", "@", "/")):
        fix = "complete it; if a variable should have done so, that variable is empty"
        yield Notice(Code.UNKNOWN_REFERENCE, "/container/docker/image", f"is incomplete: {docker.image}", fix)


def _check_ports(app: App) -> Iterator[Notice]:
    """In Kubernetes a check's `port` is the container's. For a check that Marathon runs, it is one of the agent."""
    if app.network != "container/bridge":
        return
    mappings = [port for port in app.ports if isinstance(port, PortMapping)]
    inside = [port.containerPort for port in mappings]
    for index, check in enumerate(app.healthChecks):
        is_published = any(port.hostPort == check.port for port in mappings)
        if check.protocol in ("HTTP", "HTTPS", "TCP") and check.port and check.port in inside and not is_published:
            message = f"checks port {check.port} of the agent, not that of the container"
            fix = f"replace it with portIndex: {inside.index(check.port)}"
            yield Notice(Code.UNKNOWN_REFERENCE, f"/healthChecks({index})/port", message, fix)


def _dependencies(app: App, root: Group) -> Iterator[Notice]:
    for id in app.dependencies:
        if not (find_spec(root, id) or find_group(root, id)):
            near = _similar_id(id, app, root)
            code = Code.UNKNOWN_REFERENCE if near else Code.NO_EFFECT
            message = f"lists {id}, which does not exist, so the app does not wait for it"
            yield Notice(code, "/dependencies", message, did_you_mean(near, _IF_A_JOB), near)


def _similar_id(id: str, app: App, root: Group) -> str | None:
    """A neighbour of the missing id or of the app, whose own name is similar."""
    for group in filter(None, (find_group(root, parent(id)), find_group(root, parent(app.id)), root)):
        neighbours = islice((other for part in (group.apps, group.pods) for other in part), _MOST_CANDIDATES)
        by_name = {posixpath.basename(other): other for other in neighbours if other != app.id}
        if near := closest(posixpath.basename(id), by_name):
            return by_name[near]
    return None
