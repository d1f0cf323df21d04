"""Writes the values of a container's secret volumes to files, which are then linked or mounted into the container.

The files are kept outside the sandboxes, so that the agent's file API cannot show them. Their folder is
`runtime_dir/secrets/AGENT/CONTAINER`, which is normally in memory (/run). If the agent is not root, the files are below
`work_dir/secrets` instead. The folder of a nested container is inside its parent's folder.
"""

from __future__ import annotations

import os
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from mesosctl.runtime.agent.host import agent_key
from mesosctl.runtime.process.user import build_user_arguments
from mesosctl.runtime.protocol.containers import ContainerInfo
from mesosctl.runtime.protocol.resources import Volume
from mesosctl.runtime.secret_values import secret_data
from mesosctl.shared.trees import delete_tree


def is_secret(volume: Volume) -> bool:
    return volume.source is not None and volume.source.type is Volume.Source.Type.SECRET


class SecretFiles:
    """The secret files of all containers of one agent.

    In the methods, `name` is a container's id. For a nested container it has the form `PARENT_ID.CHILD_ID`.
    """

    def __init__(self, work_dir: str, runtime_dir: str | None = None) -> None:
        if runtime_dir and os.geteuid() == 0:
            self._root = os.path.join(runtime_dir, "secrets", agent_key(work_dir))  # a hash that identifies this agent
        else:
            self._root = os.path.abspath(os.path.join(work_dir, "secrets"))

    def write(
        self, name: str, container: ContainerInfo | None, user: str | None, *, for_docker: bool = False
    ) -> dict[str, str]:
        """Write a file for each secret volume of a container, and return the files' paths by `container_path`.

        Normally only `user` can read the files. A Docker image may choose any user, so `for_docker` makes the files
        readable by everybody. Their folder is then closed to all but the agent's user, so that the host's users cannot
        reach them.

        Raises OSError, LookupError and ValueError.
        """
        secret_volumes = filter(is_secret, container.volumes if container else ())
        files = {}
        for number, volume in enumerate(secret_volumes):
            assert volume.source is not None
            data = secret_data(volume.source.secret, f"The volume at '{volume.container_path}'")

            path = Path(self._folder(name), f"{number}.secret")
            _make_traversable_folder(path.parent)
            if for_docker:
                path.parent.chmod(0o700)

            with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o400), "wb") as file:
                file.write(data)
                if for_docker:
                    os.fchmod(file.fileno(), 0o444)
                elif ids := build_user_arguments(user):
                    os.fchown(file.fileno(), ids["user"], ids["group"])
            files[volume.container_path] = str(path)
        return files

    def remove(self, name: str) -> None:
        """Remove the secret files of a container and of its nested containers."""
        if os.path.isdir(folder := self._folder(name)):
            with suppress(OSError):
                delete_tree(folder)
                # This fails, harmlessly, if other containers still have secrets.
                os.rmdir(self._root)

    def remove_others(self, container_ids: Collection[str]) -> None:
        """Remove the secret files of all top-level containers except these."""
        with suppress(OSError):
            for name in set(os.listdir(self._root)).difference(container_ids):
                self.remove(name)

    def _folder(self, name: str) -> str:
        # The name `parent.child` becomes the path `parent/_child`. The underscore protects against an empty id: without
        # it, `parent.` would become `parent/`, which is the parent's own folder.
        return f"{self._root}/{name.replace('.', '/_')}"


def _make_traversable_folder(folder: Path) -> None:
    """Create a folder and its missing parents, so that others can pass through them but not list them."""
    if not folder.is_dir():
        _make_traversable_folder(folder.parent)
        folder.mkdir()
        folder.chmod(0o711)
