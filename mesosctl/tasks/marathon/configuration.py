"""Writes Marathon's start script, its credentials, and the systemd unit or init script that runs it.

Marathon needs its flags and the path of Mesos' native library. In a manual installation, the operator inserts both into
Marathon's `bin/start`. But the next release of Marathon replaces that file. So mesosctl writes a wrapper,
`bin/start-marathon`, which sets the variables and calls `bin/start` with the flags. The wrapper works both for Apache's
Marathon and for mesosctl's own implementation, which is called "bundled".

The module `flags` decides the values of the flags. Credentials are passed as environment variables (`MARATHON_X` stands
for `--x`), so that the process list does not show them.
"""

import base64
import hashlib
from collections.abc import Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.types import File, FileReverted, Resource, ServiceRemoved
from mesosctl.settings.references import MARATHON_SECRETS
from mesosctl.tasks.common import configuration_directory
from mesosctl.tasks.marathon import browser_certificate, own_keystore, secret_keys
from mesosctl.tasks.marathon.flags import build_start_flags
from mesosctl.tasks.mesos import security as mesos_security
from mesosctl.tasks.mesos.flags import split_at
from mesosctl.tasks.mesos.python import runs_bundled
from mesosctl.tasks.purposes import MARATHON_FILE
from mesosctl.tasks.zookeeper import tls as zookeeper_tls
from mesosctl.templates import render
from mesosctl.templates.filters import sh

TITLE = "Marathon"

NAME = "marathon"
"""The name of Marathon's service."""
TEMPLATES = "/usr/local/marathon"
"""The folder of Marathon's templates, within `mesosctl/templates`."""
UNIT = f"/etc/systemd/system/{NAME}.service"
INIT_SCRIPT = f"/etc/init.d/{NAME}"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the files that configure Marathon on a host, or their removal if the host does not have the role."""
    if not host.has(Role.MARATHON):
        return _build_removal_resources(cluster, host, facts)

    arguments, secret_variables = _separate_secrets(cluster, build_start_flags(cluster, host, facts))
    variables = _build_tls_variables(cluster, host, facts) | secret_variables
    is_bundled = runs_bundled(cluster, host, facts)

    return [
        _build_start_script(cluster, arguments, has_variables=bool(variables), is_bundled=is_bundled),
        _build_credentials_file(cluster, variables),
        *secret_keys.resources(cluster, host, facts),
        _build_keystore(cluster, host),
        own_keystore.build_stamp_file(cluster, host, facts),
        *browser_certificate.resources(cluster, host, facts),
        _build_service_file(cluster, facts),
    ]


def _separate_secrets(cluster: Cluster, flags: Mapping[str, str]) -> tuple[dict[str, str], dict[str, str]]:
    """Split the flags in two: command-line arguments, and environment variables for the flags that are secret."""
    secret_flags = set(MARATHON_SECRETS)
    if cluster.zookeeper.credentials:
        # These two flags are ZooKeeper URLs, which then contain ZooKeeper's user and password.
        secret_flags |= {"master", "zk"}

    arguments = {flag: value for flag, value in flags.items() if flag not in secret_flags}
    variables = {f"MARATHON_{flag.upper()}": value for flag, value in flags.items() if flag in secret_flags}
    return arguments, variables


def _build_tls_variables(cluster: Cluster, host: Host, facts: Facts) -> dict[str, str]:
    """Return the environment variables with Marathon's TLS settings for the masters and for ZooKeeper."""
    variables = mesos_security.tls_variables(cluster, configuration_directory(cluster))
    # Only the bundled Marathon reads the ZooKeeper variables. Which Mesos the cluster runs does not matter here.
    if runs_bundled(cluster, host, facts):
        variables |= zookeeper_tls.build_client_variables(cluster)
    return variables


def _build_start_script(
    cluster: Cluster, arguments: Mapping[str, str], *, has_variables: bool, is_bundled: bool
) -> File:
    """Return `bin/start-marathon`. `has_variables` says whether the script must load the file of credentials."""
    # The template writes `--master` and `--zk` at a fixed place, with the `leading` flags before them and the `further`
    # flags after them. The flags must keep their order, because any change to the script restarts Marathon.
    leading, further = split_at(arguments, "master", "zk", "hostname")

    content = render(
        f"{TEMPLATES}/bin/start-marathon",
        home=cluster.marathon.home,
        native_library=cluster.marathon.native_library or f"{cluster.mesos.prefix}/lib/libmesos.so",
        credentials_file=credentials_file(cluster) if has_variables else "",
        is_apache=not is_bundled,
        leading_flags=tuple(leading.items()),
        master=further.pop("master", ""),
        zk=further.pop("zk", ""),
        further_flags=tuple(further.items()),
    )
    return File(path=_start_script_path(cluster), content=content, mode="0755", notify=(NAME,))


def _build_credentials_file(cluster: Cluster, variables: Mapping[str, str]) -> Resource:
    """Return the file with Marathon's secret environment variables, or its removal if there are none."""
    path = credentials_file(cluster)
    if not variables:
        return FileReverted(path=path, notify=(NAME,))

    content = render(f"{TEMPLATES}/conf/credentials.env", variables=tuple(variables.items()))
    return File(path=path, content=content, mode="0600", notify=(NAME,), secret=True)


def _build_keystore(cluster: Cluster, host: Host) -> Resource:
    """Return the resource that installs the keystore with Marathon's certificate, or removes an unneeded keystore.

    Only a secured cluster has a keystore. It comes from `cluster.vault`, which has the cluster's certificates. A `File`
    can hold only text, so a shell command writes the binary keystore.
    """
    path = cluster.marathon.keystore
    certificate = cluster.vault.hosts.get(host.name) if cluster.vault else None
    uses_our_keystore = cluster.marathon.flags.get("ssl_keystore_path") == path
    if not certificate or not uses_our_keystore:
        return FileReverted(path=path, notify=(NAME,))

    file, manifest_line = sh(path), sh(f"created {path}")
    digest = hashlib.sha256(base64.b64decode(certificate.keystore)).hexdigest()
    has_content = f"echo {sh(f'{digest}  {path}')} | sha256sum -c --status - 2>/dev/null"
    is_private = f'[ "$(stat -L -c %a {file})" = 600 ] && [ -O {file} ]'

    # The host's manifest is a file that lists what mesosctl has created. The commands below use three of mesosctl's
    # shell functions. `record` adds a line to the manifest, and `forget` removes a line. `ascend` deletes the empty
    # folders that mesosctl has created above a file. The argument `-` fills in for a resource number, which `forget`
    # and `ascend` use only to report errors.
    record_if_new = f"{{ [ -e {file} ] || record {manifest_line}; }}"
    write = f"printf %s {certificate.keystore} | base64 -d >{file}.new && chmod 600 {file}.new"
    return FileCommand(
        name=f"keystore {path}",
        purpose=MARATHON_FILE,
        check=f"{has_content} && {is_private}",
        apply=f"{record_if_new} && {write} && mv {file}.new {file}",
        revert=f"rm -f {file} && forget - {manifest_line} && ascend - {file}",
        notify=(NAME,),
    )


def _build_service_file(cluster: Cluster, facts: Facts) -> File:
    """Return Marathon's systemd unit, or its init script on a host without systemd."""
    start, nofile = _start_script_path(cluster), cluster.limits.nofile

    if facts.init == "systemd":
        required_mounts = (cluster.marathon.home, cluster.mesos.log_dir)
        content = render(UNIT, cluster=cluster.name, start=start, nofile=nofile, directories=required_mounts)
        return File(path=UNIT, content=content, notify=(NAME,))

    content = render(INIT_SCRIPT, start=start, log=log_file(cluster), nofile=nofile)
    return File(path=INIT_SCRIPT, content=content, mode="0755", notify=(NAME,))


def _build_removal_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the resources that remove Marathon from a host that no longer has the role."""
    service_file = UNIT if facts.init == "systemd" else INIT_SCRIPT
    paths = (service_file, _start_script_path(cluster), credentials_file(cluster), cluster.marathon.keystore)
    return [
        ServiceRemoved(name=NAME, manager=facts.init),
        *(FileReverted(path=path) for path in paths),
        own_keystore.build_stamp_file(cluster, host, facts),
        *browser_certificate.resources(cluster, host, facts),
        *secret_keys.resources(cluster, host, facts),
    ]


def _start_script_path(cluster: Cluster) -> str:
    return f"{cluster.marathon.home}/bin/start-marathon"


def credentials_file(cluster: Cluster) -> str:
    """Return the path of the file with Marathon's secret environment variables. It exists only if there are any."""
    return f"{cluster.marathon.home}/conf/credentials.env"


def log_file(cluster: Cluster) -> str:
    """Return the path of Marathon's log file, which is used on hosts without a systemd journal."""
    return f"{cluster.mesos.log_dir}/{NAME}.log"
