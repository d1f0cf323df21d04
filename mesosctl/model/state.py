"""The files that the control machine keeps of a cluster, all in one folder of the user's state directory."""

from __future__ import annotations

import os
from pathlib import Path

from mesosctl.support.frozen import frozen


def state_home() -> Path:
    """The folder that holds a folder for each cluster: MESOSCTL_STATE, or mesosctl in the XDG state directory.

    A relative XDG_STATE_HOME does not count (XDG Base Directory Specification); the default is ~/.local/state.
    """
    if named := os.environ.get("MESOSCTL_STATE"):
        return Path(named).absolute()
    base = Path(os.environ.get("XDG_STATE_HOME", ""))
    if not base.is_absolute():
        base = Path(os.path.expanduser("~")) / ".local" / "state"
    return base / "mesosctl"


def lines_of(path: Path) -> list[str]:
    """The lines of a note that a later run writes again; none if it is missing or cannot be read."""
    try:
        return path.read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError:
        return []


@frozen()
class ClusterState:
    """Names of the files below `Cluster.state_dir`; none of them needs to exist."""

    folder: Path

    @property
    def format(self) -> Path:
        """A later release that keeps other files than these puts it there, with the number of their format."""
        return self.folder / "format"

    @property
    def record(self) -> Path:
        """The newest record of the cluster that this machine has seen on its servers."""
        return self.folder / "record.json"

    @property
    def machine(self) -> Path:
        """The token by which this machine recognizes its own changes in the record. Like all hidden files, it is not
        exported."""
        return self.folder / ".machine"

    @property
    def inventories(self) -> Path:
        """The paths of the inventories that have described the cluster here, one a line."""
        return self.folder / ".inventories"

    @property
    def imported(self) -> Path:
        """The path of the inventory that an import was made for, until the next contact with a cluster."""
        return self.folder / ".imported"

    @property
    def borrowed_key(self) -> Path:
        """The public half of an operator's key that came with an import, and so belongs to another machine."""
        return self.folder / ".borrowed-key"

    @property
    def members(self) -> Path:
        """How the servers are reached, one a line. Only a namesake, or a cluster that mesosctl named, has it."""
        return self.folder / "members"

    @property
    def learned(self) -> Path:
        """What the last run learned from the hosts, as JSON, for commands that do not collect their facts."""
        return self.folder / "learned.json"

    @property
    def known_hosts(self) -> Path:
        """Host keys that `hosts trust` stored, in OpenSSH's format."""
        return self.folder / "known_hosts"

    @property
    def operator_key(self) -> Path:
        """The key with which the control machine logs in."""
        return self.folder / "id_ed25519"

    @property
    def operator_public(self) -> Path:
        return self.folder / "id_ed25519.pub"

    @property
    def node_key(self) -> Path:
        """The key with which the masters reach all nodes."""
        return self.folder / "nodes_ed25519"

    @property
    def node_public(self) -> Path:
        return self.folder / "nodes_ed25519.pub"

    @property
    def replaced_keys(self) -> Path:
        """Public halves of the keys that were replaced from here, one a line."""
        return self.folder / "replaced_keys"

    @property
    def secrets(self) -> Path:
        """The certificates and passwords of a cluster with `secure: true`, as JSON."""
        return self.folder / "secrets.json"

    @property
    def authorities(self) -> Path:
        """The certificates by which its servers are verified, for browsers and other clients."""
        return self.folder / "ca.pem"

    @property
    def password(self) -> Path:
        """The operators' password, for people."""
        return self.folder / "operator-password"

    @property
    def users(self) -> Path:
        """The users of `mesosctl user`, with the hashes of their passwords, as JSON."""
        return self.folder / "users.json"

    @property
    def secret_keys(self) -> Path:
        """The keys that encrypt the secrets of apps, one a line."""
        return self.folder / "secret-keys"

    @property
    def revisions(self) -> Path:
        """Which content of the inventory and its files was last exported or imported, as JSON."""
        return self.folder / "revisions.json"

    @property
    def audit(self) -> Path:
        """The audit log: one JSON object a line."""
        return self.folder / "audit.jsonl"

    def drain(self, host: str) -> Path:
        """The apps that the drain of this host has scaled up, as JSON, until they are scaled back."""
        return self.folder / f"drain-{host}.json"

    def departure_marker(self, host: str) -> Path:
        """Exists from the moment `remove` or `replace` edits the inventory until that host has left."""
        return self.folder / f".leaving-{host}"

    @property
    def lock(self) -> Path:
        return self.folder / "lock"


def namesakes(name: str) -> list[ClusterState]:
    """The folders of all clusters with this name. The first is NAME, which need not exist."""
    return [ClusterState(folder) for folder in (state_home() / name, *sorted(state_home().glob(f"{name}+*")))]


def route(address: str, ssh_address: str | None, jump: str | None) -> str:
    """A host's address, and the way to it: two networks may use the same addresses."""
    return " via ".join(filter(None, (address, ssh_address, jump)))


def is_noted(inventory: Path, note: Path) -> bool:
    """Whether a list of inventories has this one."""
    return os.path.realpath(inventory) in lines_of(note)
