"""Guesses what the author of an app, pod or job meant by a field that Marathon does not know.

The field may be misspelt, may be in the wrong place, or may come from Docker Compose or Kubernetes. The tables here
translate the fields of those tools. The checks of definitions use the guesses for advice such as "did you mean mem?".
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache
from typing import NamedTuple

from mesosctl.shared.marathon_model.field_table import TABLES, Implemented, Kind

_MIN_SIMILARITY = 0.8
"""How similar an unknown name must be to a known name to count as a typo, from 0 to 1."""
_MAX_NAME_LENGTH = 200


class Equivalent(NamedTuple):
    """The Marathon field to use in place of an unknown field, and advice on how to use it."""

    field: str | None
    """None if Marathon has no such field."""
    how: str = ""
    """How to use `field`, or what to do instead if Marathon has no such field."""

    @property
    def advice(self) -> str:
        if self.field is None:
            return self.how
        return f"did you mean {self.field}? {self.how}".rstrip()


def _map_names(names: str, field: str | None, how: str = "") -> dict[str, Equivalent]:
    """Return table entries that give each of the space-separated `names` the same equivalent."""
    return {_normalize_name(name): Equivalent(field, how) for name in names.split()}


def _normalize_name(name: str) -> str:
    """Return the name in lower case without separators, so that `health_check` and `HealthCheck` compare equal."""
    return name[:_MAX_NAME_LENGTH].lower().replace("_", "").replace("-", "").strip()


_DOCKER_OPTION_ADVICE = "Each is an option of docker run: {key: NAME, value: VALUE}."
_BRIDGE_ADVICE = "It also needs networks: [{mode: container/bridge}]."
# Each row of these tables has the names that other tools use, Marathon's field for them (or None), and advice.
_COMMON_EQUIVALENTS: dict[str, Equivalent] = {
    **_map_names("memory ram mem_limit mem_reservation", "mem", "It is a number of MB."),
    **_map_names("cpu cpu_count cpu_shares cpu_quota cores", "cpus", "It is a number of cores, such as 0.5."),
    **_map_names("environment envs variables", "env", "It is an object of names and values."),
    **_map_names("env_file envFrom", None, "list the variables in env, and keep passwords in secrets"),
    **_map_names("command", "cmd", "It is one line for the shell; a list goes into args."),
    **_map_names("restart restartPolicy", None, "remove it: an app is always restarted; what runs once is a job"),
    **_map_names("build dockerfile", None, "build and push the image first, and set container.docker.image"),
    **_map_names("initContainers post_start pre_stop", None, "make it a part of the command, or run it as a job"),
    **_map_names("configs configMap configMaps", "secrets", "A secret can be a file."),
    **_map_names(
        "imagePullSecrets", None, "put the registry's user name and password into the inventory's docker.logins"
    ),
    **_map_names("namespace", None, "make it a part of the id, as in /shop/web"),
    **_map_names(
        "spec template metadata apiVersion services",
        None,
        "translate the file; `mesosctl explain docs/migrating.md` has a table",
    ),
}
_APP_EQUIVALENTS: dict[str, Equivalent] = {
    **_COMMON_EQUIVALENTS,
    **_map_names("replicas replicaCount scale count", "instances"),
    **_map_names("deploy", None, "set instances, cpus, mem and constraints at the top of the definition"),
    **_map_names(
        "resources requests limits", None, "set cpus and mem (in MB); a higher limit goes into resourceLimits"
    ),
    **_map_names("entrypoint", "cmd", "It replaces the image's entry point, and is run by a shell."),
    **_map_names("port expose", "container.portMappings", _BRIDGE_ADVICE),
    **_map_names("volume volumeMounts mounts volumes_from volumeClaimTemplates storage", "container.volumes"),
    **_map_names("depends_on links needs", "dependencies"),
    **_map_names("livenessProbe startupProbe health", "healthChecks"),
    **_map_names("readinessProbe", "readinessChecks"),
    **_map_names("network_mode hostNetwork", "networks"),
    **_map_names("nodeSelector nodeName affinity placement tolerations topologySpreadConstraints", "constraints"),
    **_map_names("strategy update_config updateStrategy", "upgradeStrategy"),
    **_map_names("stop_grace_period terminationGracePeriodSeconds", "taskKillGracePeriodSeconds"),
    **_map_names("pull_policy imagePullPolicy", "container.docker.forcePullImage"),
    **_map_names("securityContext runAsUser", "user"),
    **_map_names("host hosts domain ingress vhost", "labels.HAPROXY_0_VHOST", "It also needs HAPROXY_GROUP: external."),
    **_map_names("schedule schedules cron run", None, "this is a field of a job; use mesosctl job apply"),
    **_map_names(
        "working_dir workdir hostname cap_add cap_drop devices dns dns_search extra_hosts init ipc logging pid "
        "read_only security_opt shm_size stop_signal sysctls tmpfs ulimits",
        "container.docker.parameters",
        _DOCKER_OPTION_ADVICE,
    ),
}
_PORT_EQUIVALENTS = {
    **_map_names("port target targetPort", "containerPort"),
    **_map_names("published nodePort", "hostPort", "For a port of the ingress, set servicePort."),
}
_APP_EQUIVALENTS_BY_PATH: dict[str, dict[str, Equivalent]] = {
    "container.portMappings": _PORT_EQUIVALENTS,
    "container.docker.portMappings": _PORT_EQUIVALENTS,
    "portDefinitions": _map_names("containerPort hostPort target targetPort", "container.portMappings", _BRIDGE_ADVICE),
    "container.docker": {
        **_map_names("tag", "image", "The tag is a part of it, as in nginx:1.27."),
        **_map_names("ports", "container.portMappings", _BRIDGE_ADVICE),
    },
    "container": _map_names("ports", "portMappings", _BRIDGE_ADVICE),
    "container.volumes": {
        **_map_names("mountPath target", "containerPath"),
        **_map_names("source subPath", "hostPath"),
        **_map_names("readOnly", "mode", "It is RO or RW."),
        **_map_names("persistentVolumeClaim", "persistent"),
    },
    "healthChecks": {
        **_map_names("test exec cmd", "command.value", "It also needs protocol: COMMAND."),
        **_map_names("httpGet url", "path"),
        **_map_names("tcpSocket type", "protocol"),
        **_map_names("interval periodSeconds", "intervalSeconds"),
        **_map_names("timeout", "timeoutSeconds"),
        **_map_names("retries failureThreshold", "maxConsecutiveFailures"),
        **_map_names("start_period initialDelaySeconds", "gracePeriodSeconds"),
    },
    "upgradeStrategy": {
        **_map_names("maxSurge", "maximumOverCapacity", "It is a fraction of instances."),
        **_map_names("maxUnavailable", "minimumHealthCapacity", "It is the fraction of instances that must stay."),
    },
    "fetch": _map_names("url", "uri"),
}
"""Equivalents that apply only inside one part of an app, by the path of that part."""
_POD_EQUIVALENTS: dict[str, Equivalent] = {
    **_COMMON_EQUIVALENTS,
    **_map_names("replicas count", "scaling.instances"),
    **_map_names("env", "environment"),
    **_map_names("command cmd args entrypoint", "exec.command", "It belongs to a container, and has shell or argv."),
    **_map_names("ports portMappings", "endpoints", "They belong to a container."),
    **_map_names("livenessProbe readinessProbe healthChecks", "healthCheck", "It belongs to a container."),
    **_map_names("limits", "resourceLimits"),
    **_map_names("nodeSelector affinity", "scheduling.placement.constraints"),
    **_map_names("dependencies depends_on", None, "a pod cannot have this field; set it on the pod's group"),
}
_JOB_EQUIVALENTS: dict[str, Equivalent] = {
    **_COMMON_EQUIVALENTS,
    **_map_names("image container", "run.docker.image"),
    **_map_names("schedule cron", "schedules", "It is a list: [{id: nightly, cron: '0 3 * * *'}]."),
    **_map_names("restartPolicy backoffLimit", "run.restart"),
    **_map_names("fetch uris", "run.artifacts"),
    **_map_names("timeout timeoutSeconds timeLimit activeDeadlineSeconds", "run.timeoutSeconds"),
    **_map_names("suspend", "enabled", "It belongs to the schedule."),
}
_DESCRIPTIVE_FIELDS = frozenset({"name", "id", "version", "kind"})
"""Fields that are never reported as misplaced.

Each is a real field in some part of a definition, but people also add them elsewhere as documentation.
"""


def find_closest_name(name: str, known: Iterable[str]) -> str | None:
    """Return the known name that `name` was probably meant to be, or None if no known name is similar."""
    # Imported here, so that reading a definition without a mistake does not have to load it.
    import difflib

    by_normalized_name = {_normalize_name(candidate): candidate for candidate in known}
    matches = difflib.get_close_matches(_normalize_name(name), by_normalized_name, n=1, cutoff=_MIN_SIMILARITY)
    return by_normalized_name[matches[0]] if matches else None


def find_equivalent(kind: Kind, within: str, name: str) -> Equivalent | None:
    """Return Marathon's equivalent of a field of Compose or Kubernetes, or the right place for a misplaced field.

    `name` is the unknown field, and `within` is the path of the object that contains it, such as `container.docker`.
    The result is None if there is no guess.
    """
    normalized = _normalize_name(name)
    if kind == "app" and normalized in _APP_EQUIVALENTS_BY_PATH.get(within, ()):
        return _APP_EQUIVALENTS_BY_PATH[within][normalized]

    foreign_fields = _POD_EQUIVALENTS if kind == "pod" else _APP_EQUIVALENTS
    if kind == "group":
        is_app_field = normalized in foreign_fields or normalized in _index_field_paths("app")
        return Equivalent(None, "a group passes nothing on to its apps; set this in each app") if is_app_field else None
    if normalized in foreign_fields:
        return foreign_fields[normalized]
    right_path = _index_field_paths(kind).get(normalized)
    return Equivalent(right_path) if right_path else None


def suggest_job_field(name: str, siblings: Iterable[str]) -> str:
    """Return advice on what to write in place of an unknown field of a job, or "" if there is none.

    `siblings` are the names that are valid in the object that contains the field.
    """
    if suggestion := find_closest_name(name, siblings):
        return Equivalent(suggestion).advice
    equivalent = _JOB_EQUIVALENTS.get(_normalize_name(name))
    return equivalent.advice if equivalent else ""


@cache
def _index_field_paths(kind: Kind) -> dict[str, str]:
    """Map the normalized name of each valid field to the field's path, such as `container.docker.image` for `image`.

    If several fields have the same name, the shortest path is used. Outdated fields, which Marathon converts to newer
    fields, are left out.
    """
    shortest_paths: dict[str, str] = {}
    for path, treatment in TABLES[kind].items():
        is_current_field = isinstance(treatment, Implemented) and not treatment.becomes
        if not is_current_field:
            continue

        # In a path, `*` stands for any key of a map. Ignore the `*` and everything after it.
        segments = path.partition(".*")[0].split(".")
        for depth, name in enumerate(segments, 1):
            known_path = shortest_paths.get(_normalize_name(name))
            # A path with n dots has n + 1 levels, so this tests whether the new path is strictly shorter.
            is_shortest = known_path is None or depth <= known_path.count(".")
            if is_shortest and name not in _DESCRIPTIVE_FIELDS:
                shortest_paths[_normalize_name(name)] = ".".join(segments[:depth])
    return shortest_paths
