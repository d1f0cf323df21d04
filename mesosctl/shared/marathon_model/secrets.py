"""Checks the names of secrets, and the ways in which apps and pods refer to them.

A secret named `shop/db-password` belongs to the group `/shop`, and only apps and pods in that group may use it. This
module never sees the values of secrets.

The syntax follows Marathon's docs/secrets.md. A definition declares `secrets: {password: {source: shop/db-password}}`.
Here `source` is the secret's name in Marathon's store, and `password` is its "local name". Environment variables and
volumes refer to the secret by the local name.
"""

from __future__ import annotations

import json
import posixpath
import re
from collections.abc import Iterator, Mapping
from itertools import islice
from typing import NamedTuple

from mesosctl.shared.marathon_model.app import App, EnvSecret
from mesosctl.shared.marathon_model.errors import Violation
from mesosctl.shared.marathon_model.group import RunSpec, is_well_formed, parent
from mesosctl.shared.marathon_model.pod import Pod

MAX_SECRET_BYTES = 64 * 1024
"""The largest size of a secret's value.

The value is sent with every task launch, and must fit into an environment variable.
"""
SECRETS_OFF = "secrets are turned off; set marathon.secrets to true in the inventory, then run: mesosctl bootstrap"
_LONGEST_NAME = 255
_LAST_PART = re.compile(r"[A-Za-z0-9_][A-Za-z0-9._-]*")
_PLAIN_YAML_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_./-]*")
_MAX_EXAMINED_USES = 10
"""Advice looks at only this many uses of secrets, so that a definition with thousands of them is still cheap."""
_TASK_OUTPUT_PATH = re.compile(r"std(out|err)([./]|$)")
"""Matches the files with a task's output, and their rotated copies.

Every user may read these files, so a secret must not be mounted there.
"""


class SecretUse(NamedTuple):
    """A variable or a volume that takes its content from a secret."""

    path: str
    """The path of the field in the definition, for error messages."""
    local_name: str
    is_variable: bool


def secret_name(source: str) -> str:
    """Return the name under which a secret is stored, which has no leading slash."""
    return source.removeprefix("/")


def secret_group(source: str) -> str:
    """Return the group that a secret belongs to, such as `/shop` for `shop/db-password`."""
    return parent(f"/{secret_name(source)}")


def secret_name_problem(source: str) -> str | None:
    """Return a message that says why this is not a valid name for a secret, or None if it is valid."""
    *groups, last = secret_name(source).split("/")
    if len(secret_name(source)) > _LONGEST_NAME:
        return f"may have at most {_LONGEST_NAME} characters"
    # `is_well_formed` accepts an empty group name, `.` and `..`. The test with `strip` refuses these three.
    has_valid_groups = all(group.strip(".") and is_well_formed(f"/{group}") for group in groups)
    if not _LAST_PART.fullmatch(last) or not has_valid_groups:
        return "must look like shop/db-password: the id of a group, then a name of letters, digits and . _ -"
    return None


def may_use_secret(id: str, source: str) -> bool:
    """Return whether the app or pod `id` may use the secret named `source`.

    For example, `shop/db-password` may be used by everything below `/shop`, and by an app whose id is `/shop`.
    """
    return f"{id}/".startswith(secret_group(source).rstrip("/") + "/")


def secret_sources(spec: RunSpec) -> Iterator[tuple[str, str]]:
    """Yield (path of the field, name in the store) for each secret that a definition declares."""
    return ((f"/secrets({local})/source", secret_name(secret.source)) for local, secret in spec.secrets.items())


def secret_uses(spec: RunSpec) -> Iterator[SecretUse]:
    """Yield each environment variable and volume of an app or a pod that refers to a secret."""
    if isinstance(spec, Pod):
        yield from _find_secret_variables(spec.environment, "/environment")
        for index, container in enumerate(spec.containers):
            yield from _find_secret_variables(container.environment, f"/containers({index})/environment")
        volumes_path, volume_secrets = "/volumes", [volume.secret for volume in spec.volumes]
    else:
        yield from _find_secret_variables(spec.env, "/env")
        volumes_path, volume_secrets = "/container/volumes", [volume.secret for volume in spec.volumes]
    for index, local_name in enumerate(volume_secrets):
        if local_name is not None:
            yield SecretUse(f"{volumes_path}({index})/secret", local_name, is_variable=False)


def secret_violations(spec: RunSpec) -> Iterator[Violation]:
    """Yield what is wrong with a definition's secrets. Whether the secrets exist in the store is not checked."""
    for path, name in secret_sources(spec):
        if problem := secret_name_problem(name):
            yield Violation(path, problem)
        elif not may_use_secret(spec.id, name):
            yield Violation(path, f"the secret {name} is only for {secret_group(name)}, and {spec.id} is not in it")

    for use in secret_uses(spec):
        # Skip a variable with an empty local name, because `admission.py` already reports it.
        is_unnamed_variable = use.is_variable and not use.local_name
        if use.local_name not in spec.secrets and not is_unnamed_variable:
            message = f"refers to '{use.local_name}', which the definition does not declare in its field `secrets`"
            yield Violation(use.path, message, fix=_suggest_declaration(spec, use.local_name))

    if isinstance(spec, Pod):
        yield from _validate_pod_secret_files(spec)
    else:
        yield from _validate_app_secret_files(spec)


def _suggest_declaration(spec: RunSpec, local_name: str) -> str:
    """Return the advice for a use of a secret that the definition does not declare."""
    for declared_name, secret in spec.secrets.items():
        if secret_name(secret.source) == secret_name(local_name):
            return f"use the name under which it is declared: `{{secret: {_quote_for_yaml(declared_name)}}}`"

    source = secret_name(local_name)
    if secret_name_problem(source):
        source = "GROUP/NAME"
    elif not may_use_secret(spec.id, source):
        source = secret_name(posixpath.join(parent(spec.id), posixpath.basename(source)))

    entry = f"{_quote_for_yaml(local_name)}: {{source: {_quote_for_yaml(source)}}}"
    store = f"store the value with `mesosctl secret set {source}` if you have not yet"
    # A second field `secrets` would replace the first, so show the whole field only if it needs just this entry.
    local_names = {use.local_name for use in islice(secret_uses(spec), _MAX_EXAMINED_USES)}
    if spec.secrets or len(local_names) > 1:
        return f"{store}, and add this entry to `secrets`: `{entry}`"
    # The field belongs under `run` in a job, which is checked here in the form of an app.
    place = "to the pod" if isinstance(spec, Pod) else "at the same level as `cpus` and `mem`"
    return f"{store}, and add this field {place}: `secrets: {{{entry}}}`"


def _quote_for_yaml(name: str) -> str:
    return name if _PLAIN_YAML_NAME.fullmatch(name) else json.dumps(name)


def _find_secret_variables(variables: Mapping[str, str | EnvSecret], path: str) -> Iterator[SecretUse]:
    for name, value in variables.items():
        if isinstance(value, EnvSecret):
            yield SecretUse(f"{path}({name})/secret", value.secret, is_variable=True)


def _validate_app_secret_files(app: App) -> Iterator[Violation]:
    """Yield the violations of an app's volumes that provide a secret as a file."""
    has_image = bool(app.container and (app.container.docker or app.container.appc))
    paths = [volume.containerPath for volume in app.volumes]
    for index, volume in enumerate(app.volumes):
        if volume.secret is None:
            continue
        place = f"/container/volumes({index})"
        has_other_source = volume.hostPath is not None or volume.persistent or volume.external
        if has_other_source:
            yield Violation(place, "only one of secret, hostPath, persistent and external may be given")
        elif problem := _check_secret_file_path(volume.containerPath, paths, has_image):
            yield Violation(f"{place}/containerPath", problem)


def _validate_pod_secret_files(pod: Pod) -> Iterator[Violation]:
    """Yield the violations of a pod's volumes that provide a secret as a file, and of their mounts."""
    secret_volumes = {volume.name for volume in pod.volumes if volume.secret is not None}
    for index, volume in enumerate(pod.volumes):
        if volume.secret is not None and (volume.host is not None or volume.persistent):
            yield Violation(f"/volumes({index})", "only one of secret, host and persistent may be given")

    for index, container in enumerate(pod.containers):
        paths = [mount.mountPath for mount in container.volumeMounts]
        for number, mount in enumerate(container.volumeMounts):
            if mount.name not in secret_volumes:
                continue
            if problem := _check_secret_file_path(mount.mountPath, paths, has_image=bool(container.image)):
                yield Violation(f"/containers({index})/volumeMounts({number})/mountPath", problem)


def _check_secret_file_path(path: str, volume_paths: list[str], has_image: bool) -> str | None:
    """Return a message that says why a secret cannot be mounted at `path`, or None if it can.

    `volume_paths` has the paths of all the container's volumes. An absolute path is allowed only if the container has
    an image. Otherwise the task uses the host's file system, and the secret could be mounted over a file such as
    /etc/sudoers.
    """
    is_normalized = path == posixpath.normpath(path) and ".." not in path.split("/")
    has_forbidden_character = ":" in path or "\0" in path
    if not is_normalized or path in (".", "/") or has_forbidden_character:
        return "must be the path of a file, without a colon, . or .."

    if path.startswith("/"):
        return None if has_image else "must be a path in the sandbox; only a container with an image takes any path"
    if _TASK_OUTPUT_PATH.match(path):
        return "is taken by the task's output"
    if any(path.startswith(f"{posixpath.normpath(other)}/") for other in volume_paths):
        return "must not be inside another volume"
    return None
