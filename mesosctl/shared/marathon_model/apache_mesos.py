"""Lists how an app, a pod or a job behaves differently on Apache Mesos or Clusterd than on mesosctl's own Mesos.

Clusterd is a fork of Apache Mesos. The table `DIFFERENCES` is at the end of the module. Each entry has a function that
finds the affected fields of a definition, and a text that says what happens.

Marathon uses the table to refuse some definitions, and `mesosctl app apply` uses it to print warnings. The table is
also the source of a table in docs/distributions.md, and of the plan that is shown before a cluster is moved to
Apache Mesos.

A "command app" is an app that does not have a container of the type DOCKER. The texts for users call such an app just
"a command".
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from enum import Enum, auto
from typing import NamedTuple

from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.errors import Violation
from mesosctl.shared.marathon_model.group import RunSpec
from mesosctl.shared.marathon_model.ingress import compute_exposure, has_labels
from mesosctl.shared.marathon_model.names import list_valid_vips, port_field, uses_names
from mesosctl.shared.marathon_model.secrets import secret_uses


class Effect(Enum):
    """What a difference means for the app or pod that it applies to."""

    REFUSED = auto()
    """Marathon starts no instance, because a secret would be missing or would be revealed."""
    FAILS = auto()
    """The instances cannot be launched."""
    LOSS = auto()
    """The app runs, but loses a feature that it used with mesosctl's own Mesos."""
    MORE_RIGHTS = auto()
    """The app runs, but with more rights or less isolation."""
    RISK = auto()
    """The app may be harmed, depending on its program or its image. The definition alone does not show whether it will
    be.
    """


class ClusterFeatures(NamedTuple):
    """The settings of a cluster that decide whether some of the differences apply.

    The command that moves a cluster to Apache Mesos takes these settings from the inventory. Marathon cannot read the
    inventory, so it uses the defaults, which assume the best case.
    """

    runs_docker: bool = True
    provisions_images: bool = True
    """Whether the agents can run images without the Docker engine (their flag `image_providers`)."""
    limits_memory: bool = True
    """Whether the agents enforce a task's `mem`."""
    has_ingress: bool = True
    has_proxy: bool = False


class Difference(NamedTuple):
    """One way in which Apache Mesos treats certain definitions differently."""

    concerns: str
    """A description of the affected definitions, for the manual."""
    fields: Callable[[RunSpec, ClusterFeatures], Iterable[str]]
    """Returns the paths of the affected fields in a definition, or nothing if the difference does not apply."""
    effect: Effect
    what: str
    """What happens, in the words of the message to the user."""
    fix: str = ""
    code: Code | None = None
    """The code of the warning that `mesosctl app apply` prints for this difference, or None if it prints no warning.

    There is no warning if nearly every app is affected. There is also no warning if the difference depends on the
    `ClusterFeatures`, because Marathon does not know them.
    """

    def __str__(self) -> str:
        return f"{self.what}; {self.fix}" if self.fix else self.what


_BEST_CASE_FEATURES = ClusterFeatures()
_WHOLE_DEFINITION = ("/",)


def find_differences(spec: RunSpec, cluster: ClusterFeatures = _BEST_CASE_FEATURES) -> Iterator[tuple[str, Difference]]:
    """Yield each difference that applies to a definition, as a pair of the affected field's path and the difference."""
    for difference in DIFFERENCES:
        for field in difference.fields(spec, cluster):
            yield field, difference


def find_refused_secrets(spec: RunSpec) -> Iterator[Violation]:
    """Yield a violation for each use of a secret that would not work, or not be safe, with Apache Mesos."""
    if not spec.secrets:
        return
    for field, difference in find_differences(spec):
        if difference.effect is Effect.REFUSED:
            yield Violation(field, f"with Apache Mesos or Clusterd, {difference}")


# The functions below are used as `Difference.fields`. Each returns the paths of the affected fields. The first
# functions are about secrets.


def _find_secret_files(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    return (use.path for use in secret_uses(spec) if not use.is_variable)


def _find_secret_variables(spec: RunSpec) -> list[str]:
    return [use.path for use in secret_uses(spec) if use.is_variable]


def _find_secrets_in_docker(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    return _find_secret_variables(spec) if _is_in_docker(spec) else ()


def _find_secrets_of_own_executor(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    # `//cmd` is Marathon's name for the default executor.
    has_own_executor = isinstance(spec, App) and spec.executor not in ("", "//cmd")
    return _find_secret_variables(spec) if has_own_executor and not _is_in_docker(spec) else ()


def _find_secrets_of_command_app(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    """Find a command app that gets secrets as environment variables.

    Apache's agent puts these secrets on the executor's command line, where every user of the host can see them. Pods
    are not affected, because they have a different executor.
    """
    is_command = isinstance(spec, App) and not _is_in_docker(spec)
    return ("/secrets",) if is_command and _find_secret_variables(spec) else ()


# Users.


def _find_numeric_users(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    users = {"/user": spec.user}
    if not isinstance(spec, App):
        users |= {f"/containers({index})/user": container.user for index, container in enumerate(spec.containers)}
    return (field for field, user in users.items() if user and user.partition(":")[0].isdecimal())


def _find_user_ignored_by_docker(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    """Find a Docker app that should not run as root, but does not set Docker's parameter `user`.

    The app's own field `user` is not enough. Apache's Docker containerizer makes that user the owner of the sandbox,
    but does not pass the user to Docker. `is_never_root` means that the app was deployed by an account that may not run
    tasks as root.
    """
    if not isinstance(spec, App) or not _is_in_docker(spec) or _has_docker_user(spec):
        return ()
    avoids_root = spec.user not in (None, "root") or spec.is_never_root
    return ("/user",) if avoids_root else ()


def _find_volume_owned_by_root(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    """Find a Docker app that has persistent volumes (it is `resident`), but no `user`."""
    return ("/container/volumes",) if _is_in_docker(spec) and spec.resident and not spec.user else ()


def _has_docker_user(app: App) -> bool:
    docker = app.container.docker if app.container else None
    return docker is not None and any(parameter.key == "user" for parameter in docker.parameters)


# Stopping.

_PASSES_SIGNALS = re.compile(r"(?:^|[;&|(){\n]|\b(?:then|else|do)\s)\s*(?:trap\s|exec\s+(?![0-9]*[<>]))")
"""Matches a shell command that does not lose SIGTERM, because it has a `trap` or starts its program with `exec`.

An `exec` with only a redirection does not count, because that does not replace the shell.
"""


def _find_shell_lines_that_swallow_signals(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    """Find the shell lines, in any app or pod, that do not pass SIGTERM on to the program that they start."""
    if isinstance(spec, App):
        commands = {"/cmd": spec.cmd}
    else:
        commands = {
            f"/containers({index})/exec/command/shell": container.exec.command.shell
            for index, container in enumerate(spec.containers)
            if container.exec
        }
    return (field for field, command in commands.items() if command and not _PASSES_SIGNALS.search(command))


# Containers, and what the cluster provides.


def _is_in_docker(spec: RunSpec) -> bool:
    return isinstance(spec, App) and spec.container is not None and spec.container.type == "DOCKER"


def _find_docker_app(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    return _WHOLE_DEFINITION if _is_in_docker(spec) else ()


def _find_outside_docker(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    """Find a command app or a pod."""
    return () if _is_in_docker(spec) else _WHOLE_DEFINITION


def _find_outside_docker_without_user(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    return _find_outside_docker(spec, cluster) if spec.user is None else ()


def _find_outside_docker_without_memory_limit(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    return () if cluster.limits_memory else _find_outside_docker(spec, cluster)


def _find_outside_docker_behind_proxy(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    return _find_outside_docker(spec, cluster) if cluster.has_proxy else ()


def _find_docker_app_without_docker(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    return () if cluster.runs_docker else _find_docker_app(spec, cluster)


def _find_unprovisioned_image(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    """Find an app that has an image in a container of the type MESOS, although the agents cannot run such images."""
    has_image = isinstance(spec, App) and spec.container is not None and spec.container.docker is not None
    return ("/container/type",) if has_image and not _is_in_docker(spec) and not cluster.provisions_images else ()


def _find_uses_of_dns_names(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    """Find the labels that define virtual IPs (VIPs).

    A definition without such labels may still mention one of the cluster's DNS names. In that case, the whole
    definition is affected.
    """
    if vips := list_valid_vips(spec):
        return dict.fromkeys(f"{port_field(spec, vip.port_index)}/labels" for vip in vips)
    return _WHOLE_DEFINITION if uses_names(spec) else ()


def _find_urls_without_ingress(spec: RunSpec, cluster: ClusterFeatures) -> Iterable[str]:
    """Find an app whose `HAPROXY_` labels ask for routes, in a cluster that has no ingress proxy to serve them.

    The app is also affected if all the routes that it asks for are invalid (`exposed.refused`).
    """
    if cluster.has_ingress or not isinstance(spec, App) or not has_labels(spec):
        return ()
    exposed = compute_exposure(spec)
    return ("/labels",) if exposed.routes or exposed.refused else ()


DIFFERENCES = (
    Difference(
        concerns="a secret in a container of the type `DOCKER`",
        fields=_find_secrets_in_docker,
        effect=Effect.REFUSED,
        what="the secret would be empty, because containers of the type DOCKER get none",
        fix="run this as a command or a pod, or mount a file of the host",
        code=Code.NO_EFFECT,
    ),
    Difference(
        concerns="a secret as a file",
        fields=_find_secret_files,
        effect=Effect.REFUSED,
        what="a secret cannot be a file",
        fix="pass it to a command or a pod as a variable",
        code=Code.NO_EFFECT,
    ),
    Difference(
        concerns="a secret with your own `executor`",
        fields=_find_secrets_of_own_executor,
        effect=Effect.REFUSED,
        what="the secret would show in the masters' state",
        fix="remove `executor`",
        code=Code.NO_EFFECT,
    ),
    Difference(
        concerns="a number as `user`",
        fields=_find_numeric_users,
        effect=Effect.FAILS,
        what="`user` must be the name of an account on the agents",
        fix="name an account that has this id; in a Docker app, also give the number to Docker's parameter `user`",
        code=Code.UNKNOWN_REFERENCE,
    ),
    Difference(
        concerns="a Docker app, if no agent has the containerizer `docker`",
        fields=_find_docker_app_without_docker,
        effect=Effect.FAILS,
        what="no agent of this cluster runs Docker tasks",
    ),
    Difference(
        concerns="an image of the type `MESOS`",
        fields=_find_unprovisioned_image,
        effect=Effect.FAILS,
        what="an image of the type MESOS needs the agents' flag image_providers",
        fix="use the type DOCKER",
    ),
    Difference(
        concerns="a virtual IP (VIP), or the DNS name of an app",
        fields=_find_uses_of_dns_names,
        effect=Effect.LOSS,
        what="names and VIPs will not resolve",
        fix="use a service port of the ingress",
        code=Code.NO_EFFECT,
    ),
    # With Apache Mesos, no host gets the role `ingress` by default.
    Difference(
        concerns="labels for the ingress, if no host has that role",
        fields=_find_urls_without_ingress,
        effect=Effect.LOSS,
        what="no URL will be served",
        fix="give a host the role ingress",
    ),
    Difference(
        concerns="a command or a pod behind a proxy",
        fields=_find_outside_docker_behind_proxy,
        effect=Effect.LOSS,
        what="the task will not inherit the proxy's variables",
        fix="if it needs them, begin the command with `. /etc/profile.d/proxy.sh;`. A proxy's password also needs "
        "`proxy.credentials_for: everyone`",
    ),
    Difference(
        concerns="a shell command without `exec` or `trap`",
        fields=_find_shell_lines_that_swallow_signals,
        effect=Effect.RISK,
        what="a program that the shell has started is killed before it can clean up, whatever its grace period",
        fix="put `exec` before it",
        code=Code.ABRUPT_STOP,
    ),
    Difference(
        concerns="a Docker app with a persistent volume and no `user`",
        fields=_find_volume_owned_by_root,
        effect=Effect.RISK,
        what="each start gives the volume to root, so an image with another USER cannot write to it",
        fix="for such an image, make an account with that id on the agents, name it in `user`, and give the id to "
        "Docker's parameter `user`",
        code=Code.VOLUME_OWNER,
    ),
    Difference(
        concerns="a Docker app with `user`, or from a user who may not run tasks as root",
        fields=_find_user_ignored_by_docker,
        effect=Effect.MORE_RIGHTS,
        what="the container will run as its image's user, which may be root",
        fix="set Docker's parameter `user`",
        code=Code.DROPPED_FIELD,
    ),
    Difference(
        concerns="every Docker app",
        fields=_find_docker_app,
        effect=Effect.MORE_RIGHTS,
        what="the task may use any image that an agent has pulled, and start any number of processes",
    ),
    Difference(
        concerns="a secret of a command",
        fields=_find_secrets_of_command_app,
        effect=Effect.MORE_RIGHTS,
        what="every account on the agent can read the secrets in the process list",
        fix="run it as a pod, whose secrets do not appear there",
        code=Code.EXPOSED_SECRET,
    ),
    # Without `user`, the apps of all Marathon groups share one account, so they are not isolated from each other.
    Difference(
        concerns="a command or a pod without `user`",
        fields=_find_outside_docker_without_user,
        effect=Effect.MORE_RIGHTS,
        what="the task will run as hardening.task_user, or else as root, like the commands of all other groups",
    ),
    Difference(
        concerns="every command and pod",
        fields=_find_outside_docker,
        effect=Effect.MORE_RIGHTS,
        what="the task may gain privileges through setuid programs, and read the world-readable files in other apps' "
        "volumes",
    ),
    Difference(
        concerns="a command or a pod, with the agents' default `isolation`",
        fields=_find_outside_docker_without_memory_limit,
        effect=Effect.MORE_RIGHTS,
        what="the task may exceed `mem`",
        fix="use Docker, or add cgroups/mem to the agents' flag isolation (on Clusterd, that breaks pods and exec)",
    ),
)
