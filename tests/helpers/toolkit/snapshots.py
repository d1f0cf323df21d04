"""Lets many tests start from one bootstrapped cluster of fake hosts, each with its own copy."""

from dataclasses import replace

_SNAPSHOTS = {}


def set_up_once(name, folder, hosts, set_up):
    """Bring `hosts` and the control machines' files in `folder` into the state that `set_up()` leaves.

    Only the first test that uses `name` calls `set_up`, and the others get a copy of the result. So all of them must
    start from the same state, and `set_up` must change nothing else.
    """
    if name not in _SNAPSHOTS:
        set_up()
        _SNAPSHOTS[name] = _Snapshot(folder, hosts)

    # The first test gets a copy too, so that the order of the tests does not matter.
    _SNAPSHOTS[name].restore(folder, hosts)


class _Snapshot:
    def __init__(self, folder, hosts):
        self._folder = folder
        self._modes = {path: path.stat().st_mode for path in sorted(folder.rglob("*"))}
        self._contents = {path: path.read_bytes() for path in self._modes if path.is_file()}
        self._hosts = copy_hosts(hosts)

    def restore(self, folder, hosts):
        for original, mode in self._modes.items():
            path = folder / original.relative_to(self._folder)
            if original in self._contents:
                # The state folder remembers where its inventory is.
                path.write_bytes(self._contents[original].replace(bytes(self._folder), bytes(folder)))
            else:
                path.mkdir(exist_ok=True)
            path.chmod(mode)

        hosts.update(copy_hosts(self._hosts))
        hosts.gathered.clear()
        hosts.written.clear()


def copy_hosts(hosts):
    """Return independent copies of fake hosts, by name. They can share facts and resources, which are immutable."""
    return {name: replace(host, resources=dict(host.resources)) for name, host in hosts.items()}
