"""The paths of the files that mesosctl keeps about a cluster on the control machine.

Each cluster has one *state folder* in the user's state directory. The folder has the cluster's keys, secrets, caches
and audit log, and is named after the cluster. If several clusters have the same name, the later clusters get the
folders NAME+2, NAME+3 and so on. `mesosctl state export` and `state import` copy a folder's files to another control
machine.
"""

import os
from pathlib import Path

from mesosctl.support.frozen import frozen


def state_home() -> Path:
    """Return the directory that holds all state folders: $MESOSCTL_STATE, or else $XDG_STATE_HOME/mesosctl.

    XDG_STATE_HOME defaults to ~/.local/state. A relative value is ignored, as the XDG Base Directory Specification
    requires.
    """
    if override := os.environ.get("MESOSCTL_STATE"):
        return Path(override).absolute()
    base = Path(os.environ.get("XDG_STATE_HOME", ""))
    if not base.is_absolute():
        base = Path(os.path.expanduser("~")) / ".local" / "state"
    return base / "mesosctl"


def read_lines_or_empty(path: Path) -> list[str]:
    """Return the lines of a file, or an empty list if the file is missing or cannot be read.

    Use this only for files that a later command writes again, so that losing such a file does no harm.
    """
    try:
        return path.read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError:
        return []


class _File:
    """An attribute of `ClusterState` whose value is the path of the file `name` in the state folder."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, state: ClusterState, owner: type) -> Path:
        return state.folder / self._name


@frozen()
class ClusterState:
    """The paths of the files in one cluster's state folder (`Cluster.state_dir`). None of the files has to exist."""

    folder: Path

    superseded = _File(".superseded")
    """A marker in the folder that a renamed cluster has left. It contains the path of the next folder."""

    format = _File("format")
    """The version number of the folder's layout.

    This release of mesosctl never writes the file. It is reserved for a future release that changes the layout.
    """

    record = _File("record.json")
    """This machine's copy of the cluster record.

    The record is stored on the servers. It lists the cluster's hosts, and the history of changes to that list.
    """

    machine = _File(".machine")
    """A random token that identifies this machine as the author of changes in the cluster record.

    Like all hidden files in the folder, this file is not exported.
    """

    inventories = _File(".inventories")
    """The paths of the inventory files that have been used for this cluster on this machine, one on each line."""

    imported = _File(".imported")
    """A marker that `mesosctl state import` leaves in the folder. It contains the path of the cluster's inventory.

    The file is deleted when mesosctl next contacts the cluster.
    """

    borrowed_key = _File(".borrowed-key")
    """The public half of another operator's SSH key, which came to this machine with `mesosctl state import`."""

    members = _File("members")
    """The addresses of the cluster's servers, one on each line, as written by `format_route`.

    mesosctl uses this file to find out which of several folders belongs to a cluster. The file exists only if
    several clusters have the same name, or if mesosctl chose the name.
    """

    learned = _File("learned.json")
    """What the last command found out about the hosts, such as their addresses, as JSON.

    Commands that do not examine the hosts read this file instead.
    """

    known_hosts = _File("known_hosts")
    """Host keys that `hosts trust` stored, in OpenSSH's format."""

    operator_key = _File("id_ed25519")
    """The SSH key with which the control machine logs in to the hosts."""

    operator_public = _File("id_ed25519.pub")

    node_key = _File("nodes_ed25519")
    """The SSH key with which the masters log in to all hosts."""

    node_public = _File("nodes_ed25519.pub")

    replaced_keys = _File("replaced_keys")
    """The public halves of the SSH keys that this machine has replaced, one on each line."""

    secrets = _File("secrets.json")
    """The certificates and passwords of a cluster with `secure: true`, as JSON."""

    authorities = _File("ca.pem")
    """The CA certificates with which browsers and other clients verify the cluster's servers."""

    password = _File("operator-password")
    """The password of the `operator` account, in a file of its own for people to read."""

    users = _File("users.json")
    """The accounts that were created with `mesosctl user`, and the hashes of their passwords, as JSON."""

    secret_keys = _File("secret-keys")
    """The keys that encrypt the secrets of apps, one on each line."""

    revisions = _File("revisions.json")
    """Identifies the versions of the inventory and its files that were last exported or imported, as JSON."""

    audit = _File("audit.jsonl")
    """The audit log, with one JSON object on each line."""

    fill_progress = _File(".fill-progress")
    """The apps that an unfinished `restore` or `volume import` has already filled, as JSON."""

    lock = _File("lock")

    @property
    def cluster_name(self) -> str:
        """The folder's name without a suffix such as `+2`."""
        return self.folder.name.partition("+")[0]

    def drain(self, host: str) -> Path:
        """Return the JSON file that lists the apps that were scaled up in order to move their tasks off this host.

        The file is kept until the apps are scaled back.
        """
        return self.folder / f"drain-{host}.json"

    def departure_marker(self, host: str) -> Path:
        """Return the file that marks a host as leaving the cluster.

        `mesosctl remove` and `mesosctl replace` create the file when they edit the inventory. The file is deleted once
        the host has left.
        """
        return self.folder / f".leaving-{host}"


def list_folders_named(name: str) -> list[ClusterState]:
    """Return the state folders of all clusters with this name.

    The folder without a suffix such as `+2` always comes first, even if it does not exist.
    """
    return [ClusterState(folder) for folder in (state_home() / name, *sorted(state_home().glob(f"{name}+*")))]


def format_route(address: str, ssh_address: str | None, jump: str | None) -> str:
    """Return a host's address together with the way that SSH reaches the host, such as "10.0.0.1 via bastion".

    `ssh_address` is a separate address for SSH, and `jump` is a bastion host. Both are included because the address
    alone does not identify a host: two networks may use the same addresses.
    """
    return " via ".join(filter(None, (address, ssh_address, jump)))


def is_inventory_listed(inventory: Path, list_file: Path) -> bool:
    """Return whether `list_file`, which has one path on each line, contains the path of this inventory."""
    return os.path.realpath(inventory) in read_lines_or_empty(list_file)
