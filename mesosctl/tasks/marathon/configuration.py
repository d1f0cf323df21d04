"""The guide's chapter "Marathon": a start script with the native library and the flags, and the unit that runs it.

The guide inserts lines into `bin/start`, which belongs to Marathon and is replaced by the next release. The same is
achieved from outside: `bin/start-marathon` sets the variables and calls `bin/start` with the flags, whether that is
Apache's Marathon or the bundled one. Credentials go through the environment (`MARATHON_X` is `--x`), where the process
list does not show them.
"""

from __future__ import annotations

import base64
import hashlib
from typing import NamedTuple

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import MesosKind
from mesosctl.resources.types import Command, File, FileReverted, Resource, ServiceRemoved
from mesosctl.settings.references import MARATHON_SECRETS
from mesosctl.tasks.common import endpoint, zookeeper_url
from mesosctl.tasks.marathon import secret_keys
from mesosctl.tasks.mesos import logins, task_user
from mesosctl.tasks.mesos import security as mesos_security
from mesosctl.tasks.mesos.configuration import (
    browser_flags,
    configuration_directory,
    limit_flags,
    login_flags,
    marathon_logins,
)
from mesosctl.tasks.mesos.python import has_own_marathon, runs_bundled
from mesosctl.tasks.zookeeper import tls as zookeeper_tls
from mesosctl.templates import render
from mesosctl.templates.filters import sh

TITLE = "Marathon"

NAME = "marathon"
"""Of the service."""
TEMPLATES = "usr/local/marathon"


class Start(NamedTuple):
    home: str
    native_library: str
    secrets: str
    """The file of variables to read, "" for none."""
    flags: tuple[tuple[str, str], ...]
    """Flag and value; a flag without a value is a switch."""
    apache: bool
    """Whether this is Apache's Marathon."""


class Secrets(NamedTuple):
    variables: tuple[tuple[str, str], ...]


class MarathonUnit(NamedTuple):
    cluster: str
    start: str
    nofile: int
    directories: tuple[str, ...]
    """Their file systems are mounted before the service starts."""


class StartScript(NamedTuple):
    start: str
    log: str
    nofile: int


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    script, secrets = f"{cluster.marathon.home}/bin/start-marathon", credentials_file(cluster)
    if not host.has(Role.MARATHON):
        paths = (_service_path(facts), script, secrets, cluster.marathon.keystore)
        gone = [FileReverted(path=path) for path in paths]
        return [ServiceRemoved(name=NAME, manager=facts.init), *gone, *secret_keys.resources(cluster, host, facts)]
    flags = task_user.marathon_flags(cluster, bundled=runs_bundled(cluster, host, facts))
    flags |= limit_flags(cluster.marathon.limits) | marathon_flags(cluster, host)
    if has_own_marathon(cluster, host, facts) and "secret_keys" not in cluster.marathon.flags:
        flags.pop("secret_keys", None)  # it would not start with a flag that it lacks
    if has_own_marathon(cluster, host, facts) and "marathon.flags.enable_features" in cluster.origins.edition:
        del flags["enable_features"]  # nor with a feature that it does not know
    variables = mesos_security.variables(cluster, configuration_directory(cluster))
    if runs_bundled(cluster, host, facts):  # also with Apache Mesos
        variables |= zookeeper_tls.client_variables(cluster)
        if cluster.mesos_kind is not MesosKind.BUNDLED:
            flags.setdefault("apache_mesos", "")
    secret = {*MARATHON_SECRETS, *(("master", "zk") if cluster.zookeeper.credentials else ())}
    hidden = variables | {f"MARATHON_{flag.upper()}": flags.pop(flag) for flag in tuple(flags) if flag in secret}
    start = Start(
        home=cluster.marathon.home,
        native_library=cluster.marathon.native_library or f"{cluster.mesos.prefix}/lib/libmesos.so",
        secrets=secrets if hidden else "",
        flags=tuple(flags.items()),
        apache=not runs_bundled(cluster, host, facts),
    )
    desired: list[Resource] = [
        File(path=script, content=render(f"{TEMPLATES}/bin/start-marathon", start), mode="0755", notify=(NAME,)),
        FileReverted(path=secrets, notify=(NAME,)),
    ]
    if hidden:
        content = render(f"{TEMPLATES}/conf/credentials.env", Secrets(tuple(hidden.items())))
        desired[1] = File(path=secrets, content=content, mode="0600", notify=(NAME,), secret=True)
    desired += secret_keys.resources(cluster, host, facts)
    return [*desired, _keystore(cluster, host), _service_file(cluster, facts, script)]


def _keystore(cluster: Cluster, host: Host) -> Resource:
    """The certificate of a secured cluster's Marathon."""
    path = cluster.marathon.keystore
    certified = cluster.vault.hosts.get(host.name) if cluster.vault else None
    if not certified or cluster.marathon.flags.get("ssl_keystore_path") != path:
        return FileReverted(path=path, notify=(NAME,))
    word, note = sh(path), sh(f"created {path}")
    digest = hashlib.sha256(base64.b64decode(certified.keystore)).hexdigest()
    return Command(
        name=f"keystore {path}",
        check=f"echo '{digest}  {path}' | sha256sum -c --status - 2>/dev/null && "
        f'[ "$(stat -L -c %a {word})" = 600 ] && [ -O {word} ]',
        apply=f"{{ [ -e {word} ] || record {note}; }} && "
        f"printf %s {certified.keystore} | base64 -d >{word}.new && chmod 600 {word}.new && mv {word}.new {word}",
        revert=f"rm -f {word} && forget - {note} && ascend - {word}",
        notify=(NAME,),
    )


def _service_file(cluster: Cluster, facts: Facts, start: str) -> File:
    path, nofile = _service_path(facts), cluster.limits.nofile
    if facts.init == "systemd":
        unit = MarathonUnit(cluster.name, start, nofile, (cluster.marathon.home, cluster.mesos.log_dir))
        return File(path=path, content=render(path[1:], unit), notify=(NAME,))
    content = render(path[1:], StartScript(start, log_file(cluster), nofile))
    return File(path=path, content=content, mode="0755", notify=(NAME,))


def _service_path(facts: Facts) -> str:
    return f"/etc/systemd/system/{NAME}.service" if facts.init == "systemd" else f"/etc/init.d/{NAME}"


def credentials_file(cluster: Cluster) -> str:
    """The variables with credentials in them, on hosts whose Marathon has any."""
    return f"{cluster.marathon.home}/conf/credentials.env"


def log_file(cluster: Cluster) -> str:
    """Marathon's log file on hosts without a journal."""
    return f"{cluster.mesos.log_dir}/{NAME}.log"


def marathon_flags(cluster: Cluster, host: Host) -> dict[str, str]:
    """The flags of a host's Marathon; those of the inventory take precedence. Without ZooKeeper it keeps its state
    elsewhere."""
    masters = cluster.with_role(Role.MASTER)
    flags = {
        "master": zookeeper_url(cluster, cluster.mesos.zk_path)
        or (endpoint(masters[0].address, cluster.mesos.master.port) if masters else ""),
        "zk": zookeeper_url(cluster, cluster.marathon.zk_path),
        "hostname": host.address,
        "http_port": str(cluster.marathon.port),
        **browser_flags(cluster),
        **login_flags(cluster),
        **logins.flags(cluster, Role.MARATHON),
        **secret_keys.flags(cluster),
    }
    if marathon_logins(cluster):
        flags["http_logins"] = f"{configuration_directory(cluster)}/http-logins"
    granted = cluster.mesos.authentication
    if granted and granted.marathon:
        flags["mesos_authentication_principal"] = granted.marathon
        flags["mesos_authentication_secret"] = granted.credentials[granted.marathon].reveal()
    switches = {"mesos_authentication": ""} if granted and granted.marathon else {}
    return {**{flag: value for flag, value in flags.items() if value}, **switches, **cluster.marathon.flags}
