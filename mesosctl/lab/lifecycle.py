"""Creates, finds and removes labs, which are groups of throw-away hosts that run as containers on this machine.

A lab's containers, volumes and network carry the Docker label `mesosctl.lab=NAME`. Labs are found by this label, even
if a crash has left them half built. Nothing without the label is ever removed. This module prints nothing, and reports
each step to the `progress` callback instead.
"""

import ipaddress
import re
from collections.abc import Mapping

from mesosctl.distribution.debian import Release
from mesosctl.errors import RefusedError, UsageError
from mesosctl.lab.docker import (
    OWN_ENGINE,
    DockerEngine,
    DockerError,
    ensure_engine,
    find_running_engine,
    require_root_and_docker,
    stop_own_engine,
)
from mesosctl.lab.hosts import Lab, LabHost, run_on_hosts, wait_for_ssh
from mesosctl.lab.image import ImageKind, ensure_debian_image
from mesosctl.lab.inventory import render_lab_inventory
from mesosctl.lab.machine import (
    CAP_SYS_RESOURCE,
    MAX_INOTIFY,
    has_capability,
    list_routed_networks,
    read_host_limit,
    read_usable_resolv_conf,
)
from mesosctl.lab.state import Progress, hold_machine_lock, lab_state
from mesosctl.lab.user_image import UserImage, ensure_host_image
from mesosctl.model.private_files import write_private

LABEL = "mesosctl.lab"
VALID_NAME = re.compile(r"[a-z0-9][a-z0-9-]{0,19}")
MAX_HOSTS = 100
FIRST_ADDRESS = 11
"""The last byte of the first host's address. Lower addresses are reserved for the Docker engine and for tests."""
NETWORKS = ipaddress.IPv4Network("172.30.0.0/16")
"""The address range from which each lab gets a free /24 subnet."""
INSTALLERS_HOSTS_FILE = """\
127.0.0.1\tlocalhost
127.0.1.1\t{name}

::1\tlocalhost ip6-localhost ip6-loopback
ff02::1\tip6-allnodes
ff02::2\tip6-allrouters
"""
"""/etc/hosts as the installers of Debian and Ubuntu leave it."""


def list_labs() -> list[Lab]:
    """Return all labs on this machine, even incomplete labs. Raises RefusedError if this machine cannot run labs."""
    docker = find_running_engine()
    return [_inspect_lab(docker, name) for name in _list_lab_names(docker)] if docker else []


def find(name: str) -> Lab:
    """Return the lab with this name. Raises UsageError if there is none, and RefusedError if labs cannot run here."""
    docker = find_running_engine()
    names = _list_lab_names(docker) if docker else []
    if not docker or name not in names:
        others = f"there are: {', '.join(names)}" if names else "create one with: mesosctl lab up"
        raise UsageError(f"there is no lab {name}", fix=others)
    return _inspect_lab(docker, name)


def up(
    name: str = "lab",
    hosts: int = 5,
    image: ImageKind = ImageKind.BAKED,
    progress: Progress = lambda text: None,
    release: Release | UserImage = Release.BOOKWORM,
) -> Lab:
    """Create a lab, wait until all its hosts answer over SSH, and return the lab.

    If a lab with this name and these parameters is already running, that lab is returned instead. `hosts` is the number
    of hosts.

    Two arguments decide what the hosts run. `release` is the operating system. It is either a Debian release, or the
    name of a Docker image that the user has chosen (`UserImage`). `image` is not the name of an image, but says what is
    preinstalled. `BAKED` has the cluster's packages, and `PLAIN` does not. A `UserImage` is always treated as `PLAIN`.

    Raises RefusedError if this machine cannot host the lab. Also raises RefusedError if a lab of this name exists, but
    has other parameters, is incomplete or has stopped hosts. Raises LabError if a host does not come up. May also raise
    UsageError, BuildError or DockerError.
    """
    if not VALID_NAME.fullmatch(name):
        raise UsageError(
            f"{name!r} is not a valid name for a lab", fix="use lower-case letters, digits and -, at most 20"
        )
    if not 1 <= hosts <= MAX_HOSTS:
        raise UsageError(f"a lab has 1 to {MAX_HOSTS} hosts, not {hosts}")
    if isinstance(release, UserImage):
        image = ImageKind.PLAIN

    # Check this before taking the lock, which would fail with a less helpful error for any user but root.
    require_root_and_docker()
    with hold_machine_lock("labs", lambda: progress("waiting for another lab to start")):
        docker = ensure_engine(progress)
        if name in _list_lab_names(docker):
            return _check_reusable(_inspect_lab(docker, name), hosts, image, str(release))
        try:
            return _create_lab(docker, name, hosts, image, progress, release)
        except BaseException:
            _stop_engine_if_unused(docker)
            raise


def down(name: str) -> bool:
    """Remove a lab, even if it is incomplete, and return whether the lab existed."""
    # `find_running_engine` raises RefusedError for any user but root. Call it before taking the lock, which would fail
    # with a less helpful error.
    if not find_running_engine():
        lab_state(name).remove()
        return False

    # Look the engine up again under the lock, because the removal of another lab may have stopped the engine meanwhile.
    # The lock also keeps other processes from shutting the engine down while this function removes the lab's network.
    # If dockerd is shut down in the middle of that removal, it cannot start again.
    with hold_machine_lock("labs", lambda: None):
        docker = find_running_engine()
        exists = docker is not None and name in _list_lab_names(docker)
        if docker:
            label_filter = f"label={LABEL}={name}"
            if containers := docker.run("ps", "--all", "--quiet", "--filter", label_filter).split():
                docker.run("rm", "--force", "--volumes", *containers)
            if volumes := docker.run("volume", "ls", "--quiet", "--filter", label_filter).split():
                docker.run("volume", "rm", "--force", *volumes)
            if networks := docker.run("network", "ls", "--quiet", "--filter", label_filter).split():
                docker.run("network", "rm", *networks)
            _stop_engine_if_unused(docker)

    lab_state(name).remove()
    return exists


def _stop_engine_if_unused(docker: DockerEngine) -> None:
    """Stop the private engine that mesosctl has started for labs, if it has no lab and runs no other container."""
    if docker == OWN_ENGINE and not _list_lab_names(docker) and not docker.run("ps", "--quiet").strip():
        stop_own_engine()


def _create_lab(
    docker: DockerEngine, name: str, count: int, kind: ImageKind, progress: Progress, release: Release | UserImage
) -> Lab:
    """Create a new lab: its image, network and containers, and then its known_hosts file and its inventory.

    Raises RefusedError if the kernel's inotify limit does not allow `count` more hosts.
    """
    running_hosts = len(docker.run("ps", "--quiet", "--filter", f"label={LABEL}").splitlines())
    if running_hosts + count > read_host_limit():
        raise RefusedError(
            f"the kernel's {MAX_INOTIFY} allows {read_host_limit()} lab hosts, and {running_hosts} are already running",
            fix="sysctl -w fs.inotify.max_user_instances=1024 allows more",
        )

    if isinstance(release, UserImage):
        tag = ensure_host_image(docker, release, progress)
    else:
        tag = ensure_debian_image(docker, kind, progress, release)

    progress(f"starting {count} host{'s' if count > 1 else ''}")
    state = lab_state(name)
    state.remove()
    public_key = state.ensure_public_key()
    password = state.generate_password()
    network = _create_network(docker, name)
    first_address = network.network_address + FIRST_ADDRESS
    hosts = [
        LabHost(
            name=f"h{number + 1}",
            address=str(first_address + number),
            container=f"mesosctl-{name}-h{number + 1}",
            running=True,
        )
        for number in range(count)
    ]
    labels = {LABEL: name, f"{LABEL}.image": kind, f"{LABEL}.release": str(release)}
    run_on_hosts(hosts, lambda host: _start_host_container(docker, name, host, labels, tag, public_key))
    run_on_hosts(hosts, lambda host: _set_passwords(docker, host, password))

    progress("waiting for ssh")
    run_on_hosts(hosts, lambda host: wait_for_ssh(docker, host))
    run_on_hosts(hosts, lambda host: _write_hosts_file(docker, host))

    host_keys = {}
    for host in hosts:
        read_host_keys = ["sh", "-c", "cut -d ' ' -f 1,2 /etc/ssh/ssh_host_*_key.pub"]
        host_keys[host.name] = docker.run("exec", host.container, *read_host_keys).splitlines()
    known_hosts_lines = [f"{host.name},{host.address} {key}\n" for host in hosts for key in host_keys[host.name]]
    write_private(state.known_hosts, "".join(known_hosts_lines))
    addresses = {host.name: host.address for host in hosts}
    write_private(state.inventory, render_lab_inventory(name, addresses, host_keys, state.key))
    return Lab(name=name, image=kind, hosts=tuple(hosts), docker=docker, state=state, release=str(release))


def _start_host_container(
    docker: DockerEngine, lab: str, host: LabHost, lab_labels: Mapping[str, str], tag: str, public_key: str
) -> None:
    """Create and start the container of a host.

    The container gets all available capabilities and its own control groups. The host will run a Docker engine of its
    own, so the container also gets a volume for that engine's data.
    """
    labels = {**lab_labels, f"{LABEL}.host": host.name, f"{LABEL}.address": host.address}
    volume = f"type=volume,source={host.container},target=/var/lib/docker,volume-label={LABEL}={lab}"

    docker.run(
        "run",
        "--detach",
        f"--name={host.container}",
        f"--hostname={host.name}",
        *(f"--label={key}={value}" for key, value in labels.items()),
        f"--network={_format_network_name(lab)}",
        f"--ip={host.address}",
        "--restart=unless-stopped",
        "--stop-signal=SIGRTMIN+3",
        "--cap-add=ALL",
        *([] if has_capability(CAP_SYS_RESOURCE) else ["--cap-drop=SYS_RESOURCE"]),
        "--security-opt=seccomp=unconfined",
        "--security-opt=apparmor=unconfined",
        "--cgroupns=private",
        *docker.make_cpu_share_options(),
        "--tmpfs=/run",
        "--tmpfs=/run/lock",
        "--tmpfs=/tmp:exec",
        f"--mount={volume}",
        "--env=container=docker",
        f"--env=LAB_AUTHORIZED_KEY={public_key} mesosctl-lab-{lab}",
        f"--env=LAB_RESOLV_CONF={read_usable_resolv_conf()}",
        tag,
    )


def _set_passwords(docker: DockerEngine, host: LabHost, password: str) -> None:
    """Set the password of the sudo users. It must be secret, because root on a lab host can take over this machine."""
    docker.run("exec", "--interactive", host.container, "chpasswd", stdin=f"ops:{password}\nopw:{password}\n".encode())


def _write_hosts_file(docker: DockerEngine, host: LabHost) -> None:
    """Replace the /etc/hosts that Docker wrote with the file that a Debian or Ubuntu installer would write.

    Docker's file resolves the host's own name to its network address. Real machines often resolve their own name to
    127.0.1.1, which causes problems for a cluster. With Docker's file, a lab would hide those problems.
    """
    content = INSTALLERS_HOSTS_FILE.format(name=host.name)
    script = "cat >/etc/hosts && chmod 0644 /etc/hosts"
    docker.run("exec", "--interactive", host.container, "sh", "-c", script, stdin=content.encode())


def _check_reusable(lab: Lab, count: int, kind: ImageKind, release: str) -> Lab:
    """Return an existing lab if it can be reused, and otherwise raise RefusedError.

    The lab must be complete and match the request, and all its hosts must be running.
    """
    removal_advice = f"remove it with: mesosctl lab down --name {lab.name}"
    if not lab.state.inventory.exists():
        raise RefusedError(f"the lab {lab.name} was started but not finished", fix=removal_advice)
    if (len(lab.hosts), lab.image, lab.release) != (count, kind, release):
        what = f"the lab {lab.name} exists, with {len(lab.hosts)} {lab.image} hosts of {lab.release}"
        raise RefusedError(what, fix=f"choose another --name for the new one, or {removal_advice}")
    if stopped_hosts := [host.name for host in lab.hosts if not host.running]:
        start_advice = f"switch them on with: mesosctl lab start --name {lab.name} {' '.join(stopped_hosts)}"
        raise RefusedError(
            f"the lab {lab.name} exists, and {', '.join(stopped_hosts)} of its hosts are off", fix=start_advice
        )
    return lab


def _inspect_lab(docker: DockerEngine, name: str) -> Lab:
    """Return the lab with this name, as the labels and states of its containers describe it."""
    # A Go template that makes `docker ps` print each container's name, its state and four of our labels, separated by
    # tabs.
    row_format = "\t".join(
        [
            "{{.Names}}",
            "{{.State}}",
            *(f'{{{{.Label "{LABEL}.{key}"}}}}' for key in ("host", "address", "image", "release")),
        ]
    )
    rows = docker.run("ps", "--all", "--filter", f"label={LABEL}={name}", "--format", row_format).splitlines()

    hosts, images, releases = [], [], []
    for container, status, host, address, image, release in (row.split("\t") for row in rows):
        hosts.append(LabHost(name=host, address=address, container=container, running=status == "running"))
        images.append(image)
        # Labs from earlier releases of mesosctl have no release label. They always ran Debian bookworm.
        releases.append(release or Release.BOOKWORM)
    hosts.sort(key=lambda host: int(host.name[1:]))  # the names are h1, h2 …

    # All containers of a lab have the same image and release. An incomplete lab may have no container.
    return Lab(
        name=name,
        image=images[0] if images else "",
        hosts=tuple(hosts),
        docker=docker,
        state=lab_state(name),
        release=releases[0] if releases else "",
    )


def _list_lab_names(docker: DockerEngine) -> list[str]:
    """Return the names of all labs. A lab counts even if only its volumes or its network are left."""
    names: set[str] = set()
    for command in (["ps", "--all"], ["volume", "ls"], ["network", "ls"]):
        label_format = f'{{{{.Label "{LABEL}"}}}}'
        names.update(docker.run(*command, "--filter", f"label={LABEL}", "--format", label_format).split())
    return sorted(names)


def _format_network_name(lab: str) -> str:
    return f"mesosctl-{lab}"


def _create_network(docker: DockerEngine, lab: str) -> ipaddress.IPv4Network:
    """Create the lab's network in the first subnet that neither this machine nor the engine uses."""
    used = list_routed_networks()
    for subnet in NETWORKS.subnets(new_prefix=24):
        if any(subnet.overlaps(route) for route in used):
            continue
        try:
            docker.run("network", "create", f"--subnet={subnet}", f"--label={LABEL}={lab}", _format_network_name(lab))
        except DockerError as error:
            if "overlap" not in error.what:
                raise
            continue
        return subnet
    raise RefusedError(f"no free network is left in {NETWORKS}", fix="remove a lab: mesosctl lab list")
