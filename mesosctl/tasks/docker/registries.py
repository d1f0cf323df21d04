"""Configures Docker's registry mirrors, and the CA certificates of private registries.

These settings are made on agents, and need no restart of Docker. The mirrors are listed in daemon.json, which belongs
to the operator. mesosctl therefore adds and removes only its own mirrors, and keeps a list of them on the host.

The shell code calls two functions of `mirrors.sh`. `has_mirrors` tests whether everything is up to date. `set_mirrors`
writes daemon.json, and makes a running daemon reload it.
"""

from __future__ import annotations

import hashlib
import json
import re
import shlex
from collections.abc import Iterator, Sequence
from urllib.parse import urlsplit

from mesosctl.facts import Facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.model import Cluster, Host
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.purpose import Purpose, Topic
from mesosctl.problems import Problem
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.program import read_compact_script
from mesosctl.resources.purposes import with_purpose
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.settings import formats
from mesosctl.tasks.docker import daemon_json, first_start, live_restore, restart
from mesosctl.tasks.docker.repository import choose_engine_source
from mesosctl.tasks.proxy_overrides import commands as override_commands
from mesosctl.templates.filters import sh

MIRRORS_KEY = "registry-mirrors"
DOCKER_HUB = "docker.io"
CA_PATH_TEMPLATE = "/etc/docker/certs.d/{}/mesosctl.crt"
"""The path of a registry's CA certificates, with a placeholder for the registry.

Docker reads every `.crt` file in that folder at each pull, so the operator's own `ca.crt` can stay next to mesosctl's
file.
"""


def build_ca_resources(cluster: Cluster, facts: Facts) -> list[Resource]:
    """Return a file of CA certificates for each registry in the inventory.

    If mesosctl has written such a file for a registry that is no longer listed, that file is reverted.
    """
    pem_by_path = _collect_ca_certificates(cluster)
    ca_path_pattern = re.compile(CA_PATH_TEMPLATE.format("[^/]+"))
    managed_paths = filter(ca_path_pattern.fullmatch, sorted(facts.ownership.paths))
    files = [
        *(File(path=path, content=pem) for path, pem in pem_by_path.items()),
        *(FileReverted(path=path) for path in managed_paths if path not in pem_by_path),
    ]
    purpose = Purpose(Topic.ACCESS, "make Docker trust the CAs of registries", "remove the registries' CAs from Docker")
    return with_purpose(purpose, files)


@once_per_cluster
def _collect_ca_certificates(cluster: Cluster) -> dict[str, str]:
    """Return the CA certificates of the registries as PEM text, by their path on the hosts.

    Only certificates are taken from the operator's files. Those files may also hold a private key, which must not reach
    the hosts.
    """
    pems = {registry: formats.extract_certificates(text) for registry, text in cluster.docker.authorities.items()}

    # With containerd's image store, the default since Docker 29, a mirror is verified with the CAs of Docker Hub. So
    # the mirrors' CAs are added to the file for Docker Hub.
    hub_and_mirrors = (DOCKER_HUB, *(urlsplit(mirror).netloc for mirror in cluster.docker.mirrors))
    if trusted := dict.fromkeys(pems[registry] for registry in hub_and_mirrors if registry in pems):
        pems[DOCKER_HUB] = "".join(trusted)

    return {CA_PATH_TEMPLATE.format(registry): pem for registry, pem in pems.items()}


def find_registries_untrusted_for_tokens(cluster: Cluster, engine: DockerFacts) -> list[str]:
    """Return the registries whose CA this engine ignores when it requests an access token from them.

    Docker 29.0 to 29.4 verify token requests only with the system's trust store. mesosctl adds the certificates in the
    inventory's `proxy.ca` to that store. So a registry is not affected if its CA is also listed in `proxy.ca`.
    """
    if not re.match(r"29\.[0-4]\.", engine.version):
        return []

    system_certificates = "".join(cluster.proxy.authorities)
    pem_by_registry = cluster.docker.authorities
    return [
        registry
        for registry, text in pem_by_registry.items()
        if formats.extract_certificates(text) not in system_certificates
    ]


def build_mirror_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the command that brings the registry mirrors in daemon.json in line with the inventory.

    Return an empty list if mesosctl has no mirrors to add or remove. Also return an empty list if daemon.json is not
    valid. `find_mirror_refusals` reports that problem.
    """
    engine, declared = facts.docker_engine, cluster.docker.mirrors
    if not _manages_mirrors(cluster, engine) or _find_settings_error(engine):
        return []

    # The module `first_start` may write daemon.json just before this command runs. If so, start from that content.
    new_file = None if choose_engine_source(cluster, facts) == "none" else first_start.build_daemon_json(cluster, facts)
    text = new_file.content if new_file else (engine.settings or "")

    preamble = (
        f"service={sh(engine.service)} docker={sh(engine.client or 'docker')} config={sh(engine.config)}\n"
        f"{restart.read_restart_script()}{read_compact_script('tasks/docker/mirrors.sh')}"
    )
    recorded = engine.own_mirrors or ()
    apply_variables = _build_mirror_variables(text, declared, recorded)

    # An earlier stage edits an older proxy in daemon.json, unless `--limit` skips that stage.
    for edit in override_commands.list_edits(cluster, host, facts):
        if edit.changes and edit.file.path == engine.config:
            edited_variables = _build_mirror_variables(edit.text, declared, recorded)
            apply_variables += f"if {override_commands.format_done_test(edit)}; then\n{edited_variables}fi\n"

    # `mesosctl reset` removes mesosctl's live-restore setting from daemon.json before it reverts this command. So the
    # revert must expect the file without that setting.
    text_at_reset = live_restore.strip_own_setting(engine, text)
    revert_variables = _build_mirror_variables(text_at_reset, declared=(), recorded=recorded)

    subject = f"registry mirrors {', '.join(declared)}" if declared else "removal of registry mirrors"
    command = FileCommand(
        name=f"{subject} in {engine.config}",
        check=f"{preamble}{apply_variables}has_mirrors",
        apply=f"{preamble}{apply_variables}set_mirrors",
        revert=f"{preamble}{revert_variables}set_mirrors",
        revert_if='[ -e "$S/docker-mirrors" ]',  # the record of mesosctl's mirrors, in its state folder
    )
    return [command]


def find_mirror_refusals(cluster: Cluster, host: str, facts: Facts) -> Iterator[Problem]:
    """Yield a problem for each reason why the host's registry mirrors cannot be changed."""
    engine = facts.docker_engine
    if _manages_mirrors(cluster, engine) and (settings_error := _find_settings_error(engine)):
        what = f"the registry mirrors cannot be changed, because {engine.config} is not valid: {settings_error}"
        yield Problem("docker-mirrors", (host,), what, "repair that file; Docker would not start again with it")

    if cluster.docker.mirrors and engine.has_mirror_flag:
        what = f"Docker has --registry-mirror on its command line, and would not start with mirrors in {engine.config}"
        yield Problem("docker-mirrors", (host,), what, "move that mirror from Docker's options to docker.mirrors")


def _manages_mirrors(cluster: Cluster, engine: DockerFacts) -> bool:
    """Return whether mesosctl has mirrors to add to daemon.json, or to remove from it."""
    has_mirrors = bool(cluster.docker.mirrors) or engine.own_mirrors is not None
    return has_mirrors and not daemon_json.is_unmanaged(cluster)


def _find_settings_error(engine: DockerFacts) -> str:
    """Return what is wrong with daemon.json or with its list of mirrors, or "" if both are valid."""
    if syntax_error := daemon_json.find_syntax_error(engine.settings):
        return syntax_error
    listed = daemon_json.parse(engine.settings).get(MIRRORS_KEY) or []
    is_list = isinstance(listed, list) and all(isinstance(address, str) for address in listed)
    return "" if is_list else f"{MIRRORS_KEY} is not a list of addresses"


def _build_mirror_variables(text: str, declared: Sequence[str], recorded: Sequence[str]) -> str:
    """Return a line of shell that sets the input variables of mirrors.sh.

    `text` is the current content of daemon.json. `declared` has the mirrors that the inventory asks for, and `recorded`
    has the mirrors that mesosctl has added earlier. In the new file, mesosctl's mirrors come before the operator's own.

    The variable `before` is the checksum of `text`, from which all other variables were computed. `own` is mesosctl's
    new list of its mirrors. The remaining variables are explained below.
    """
    settings = daemon_json.parse(text)
    current_mirrors: list[str] = settings.get(MIRRORS_KEY) or []
    operator_mirrors = [address for address in current_mirrors if address not in recorded]
    operator_urls = {address.rstrip("/") for address in operator_mirrors}
    own_mirrors = [address for address in declared if address not in operator_urls]
    all_mirrors = [*own_mirrors, *operator_mirrors]

    def format_json(values: dict[str, object]) -> str:
        return json.dumps(values, indent=2) + "\n" if values else ""

    # If a key is removed from the file, a running daemon keeps the old value on a reload. So the script first has the
    # daemon reload `to_reload`, which has the key even if the list is empty. Then it writes `after`, the file's final
    # content.
    to_reload = format_json(settings | {MIRRORS_KEY: all_mirrors})
    if all_mirrors == current_mirrors:
        after = text
    elif all_mirrors:
        after = to_reload
    else:
        after = format_json({key: value for key, value in settings.items() if key != MIRRORS_KEY})

    # The mirrors as `docker info` lists them once the daemon has reloaded the file.
    in_effect = "".join(dict.fromkeys(f"{address.rstrip('/')}/ " for address in all_mirrors))
    variables = {
        "before": _digest(text),
        "own": " ".join(own_mirrors),
        "in_effect": in_effect,
        "to_reload": to_reload,
        "after": after,
    }
    return " ".join(f"{name}={shlex.quote(value)}" for name, value in variables.items()) + "\n"


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogateescape")).hexdigest()
