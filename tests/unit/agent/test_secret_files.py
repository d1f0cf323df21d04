"""The secret files of a container are deleted with it, and those of other containers stay."""

from pathlib import Path

import msgspec
import pytest

from mesosctl.runtime.agent.secret_files import SecretFiles
from mesosctl.runtime.protocol.containers import ContainerInfo

SOURCE = {"type": "SECRET", "secret": {"type": "VALUE", "value": {"data": "aHVzaA=="}}}
CONTAINER = {"type": "MESOS", "volumes": [{"container_path": "password", "mode": "RO", "source": SOURCE}]}
NAMES = ("pod", "pod.web", "pod.db", "pod2")


def write_secrets(secrets):
    container = msgspec.convert(CONTAINER, ContainerInfo)
    return {name: Path(secrets.write(name, container, user=None)["password"]) for name in NAMES}


@pytest.mark.parametrize(
    ("removed", "deleted"), [("pod", {"pod", "pod.web", "pod.db"}), ("pod.web", {"pod.web"}), ("pod.", set())]
)
def test_only_the_secrets_of_a_container_and_its_children_are_deleted(tmp_path, removed, deleted):
    secrets = SecretFiles(str(tmp_path))
    files = write_secrets(secrets)
    secrets.remove(removed)
    assert {name for name in NAMES if not files[name].exists()} == deleted


def test_a_restarted_agent_deletes_the_secrets_of_containers_that_have_exited(tmp_path):
    files = write_secrets(SecretFiles(str(tmp_path)))
    SecretFiles(str(tmp_path)).remove_others({"pod"})
    assert {name for name in NAMES if not files[name].exists()} == {"pod2"}
