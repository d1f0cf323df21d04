"""The paths of the files that mesosctl keeps about a cluster on the control machine, where mesosctl runs.

Each cluster has one *state folder* in the user's state directory, with its keys, secrets, caches and audit log. The
folder is named after the cluster. If several clusters have the same name, the later ones get the folders NAME+2, NAME+3
and so on. `mesosctl state export` and `state import` copy a folder's files to another control machine.
"""

from __future__ import annotations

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


@frozen()
class ClusterState:
    """The paths of the files in one cluster's state folder (`Cluster.state_dir`). None of the files has to exist."""

    folder: Path

    @property
    def format(self) -> Path:
        """The version number of the folder's layout. Only a later release that changes the layout writes this file."""
        return self.folder / "format"

    @property
    def record(self) -> Path:
        """This machine's copy of the cluster record, in which the cluster's servers store their list of hosts and
        more.
        """
        return self.folder / "record.json"

    @property
    def machine(self) -> Path:
        """A random token for this machine. It marks this machine's changes in the cluster record's history.

        Like all hidden files in the folder, this file is not exported.
        """
        return self.folder / ".machine"

    @property
    def inventories(self) -> Path:
        """The paths of the inventory files that have been used for this cluster on this machine, one on each line."""
        return self.folder / ".inventories"

    @property
    def imported(self) -> Path:
        """The path of the inventory that `mesosctl state import` has filled this folder for.

        The file is deleted when mesosctl next contacts the cluster.
        """
        return self.folder / ".imported"

    @property
    def borrowed_key(self) -> Path:
        """The public half of another operator's SSH key, which came to this machine with `mesosctl state import`."""
        return self.folder / ".borrowed-key"

    @property
    def members(self) -> Path:
        """The routes to the cluster's servers (see `format_route`), one on each line.

        The file tells clusters apart. It exists only if several clusters have this name, or if mesosctl chose the name.
        """
        return self.folder / "members"

    @property
    def learned(self) -> Path:
        """What the last command found out about the hosts, such as their addresses, as JSON.

        It serves the commands that do not examine the hosts themselves.
        """
        return self.folder / "learned.json"

    @property
    def known_hosts(self) -> Path:
        """Host keys that `hosts trust` stored, in OpenSSH's format."""
        return self.folder / "known_hosts"

    @property
    def operator_key(self) -> Path:
        """The SSH key with which the control machine logs in to the hosts."""
        return self.folder / "id_ed25519"

    @property
    def operator_public(self) -> Path:
        return self.folder / "id_ed25519.pub"

    @property
    def node_key(self) -> Path:
        """The SSH key with which the masters log in to all hosts."""
        return self.folder / "nodes_ed25519"

    @property
    def node_public(self) -> Path:
        return self.folder / "nodes_ed25519.pub"

    @property
    def replaced_keys(self) -> Path:
        """The public halves of the SSH keys that this machine has replaced, one on each line."""
        return self.folder / "replaced_keys"

    @property
    def secrets(self) -> Path:
        """The certificates and passwords of a cluster with `secure: true`, as JSON."""
        return self.folder / "secrets.json"

    @property
    def authorities(self) -> Path:
        """The CA certificates with which browsers and other clients verify the cluster's servers."""
        return self.folder / "ca.pem"

    @property
    def password(self) -> Path:
        """The password of the `operator` account, in a file of its own for people to read."""
        return self.folder / "operator-password"

    @property
    def users(self) -> Path:
        """The users of `mesosctl user`, with the hashes of their passwords, as JSON."""
        return self.folder / "users.json"

    @property
    def secret_keys(self) -> Path:
        """The keys that encrypt the secrets of apps, one on each line."""
        return self.folder / "secret-keys"

    @property
    def revisions(self) -> Path:
        """Identifies the versions of the inventory and its files that were last exported or imported, as JSON."""
        return self.folder / "revisions.json"

    @property
    def audit(self) -> Path:
        """The audit log, with one JSON object on each line."""
        return self.folder / "audit.jsonl"

    def drain(self, host: str) -> Path:
        """Return the JSON file that lists the apps which were scaled up in order to drain this host.

        The file is kept until the apps are scaled back.
        """
        return self.folder / f"drain-{host}.json"

    def departure_marker(self, host: str) -> Path:
        """Return the file that marks a host as leaving.

        It exists from the moment that `mesosctl remove` or `mesosctl replace` edits the inventory until the host has
        left.
        """
        return self.folder / f".leaving-{host}"

    @property
    def lock(self) -> Path:
        return self.folder / "lock"


def list_folders_named(name: str) -> list[ClusterState]:
    """Return the state folders of all clusters with this name. The first is always NAME, even if it does not exist."""
    return [ClusterState(folder) for folder in (state_home() / name, *sorted(state_home().glob(f"{name}+*")))]


def format_route(address: str, ssh_address: str | None, jump: str | None) -> str:
    """Return a host's route: its address and the way to reach it, such as "10.0.0.1 via bastion".

    The address alone does not identify a host, because two networks may use the same addresses.
    """
    return " via ".join(filter(None, (address, ssh_address, jump)))


def is_inventory_listed(inventory: Path, list_file: Path) -> bool:
    """Return whether `list_file`, which has one path on each line, contains the path of this inventory."""
    return os.path.realpath(inventory) in read_lines_or_empty(list_file)
