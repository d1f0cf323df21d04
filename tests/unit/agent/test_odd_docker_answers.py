"""One odd item in an answer of the Docker engine keeps the agent from handling no other."""

import pytest

from mesosctl.runtime.agent.docker_garbage import DockerGarbage
from mesosctl.runtime.agent.garbage import Kind
from mesosctl.runtime.agent.image_pruning import ImagePruner
from mesosctl.runtime.docker.engine import EngineError
from tests.unit.executors.fake_engine import FakeEngine, with_engine

FINISHED = {"Id": "2", "Names": ["/other/link", "/mesos-2"], "State": "exited", "Created": 2, "ImageID": "sha256:2"}


@pytest.mark.parametrize(
    ("odd", "removed"),
    [
        ({"Id": "1", "Names": [], "State": "dead", "Created": 1}, ["1", "mesos-2"]),
        ({"Id": "newer", "State": "exited", "Created": FINISHED["Created"]}, ["mesos-2", "newer"]),
        ({"Id": "1", "Names": None, "State": "dead", "Mounts": None, "Created": None}, ["1", "mesos-2"]),
        ({"Id": "1", "Names": ["/"], "State": "dead", "Mounts": [None, {"Type": "volume"}]}, ["1", "mesos-2"]),
        ({"Id": "1"}, ["mesos-2"]),
        ({"Names": 5}, ["mesos-2"]),
        (None, ["mesos-2"]),
    ],
)
def test_finished_containers_are_removed_by_name_or_else_by_id(tmp_path, odd, removed):
    fake = FakeEngine()
    fake.answers["containers/json"] = [odd, FINISHED]

    async def remove_finished(engine):
        owner = DockerGarbage(engine, ImagePruner(engine, str(tmp_path), None, float), str(tmp_path), dict, float)
        for garbage in await owner.list_garbage(Kind.CONTAINER):
            await garbage.remove()

    with_engine(tmp_path, fake, remove_finished)
    assert [path for path, _ in fake.asked[1:]] == [f"1.41 containers/{name}" for name in removed]


@pytest.mark.parametrize("answer", [None, "busy", 5])
def test_an_answer_of_the_wrong_shape_is_a_failed_call(tmp_path, answer):
    fake = FakeEngine()
    fake.answers = dict.fromkeys(("info", "images/json", "containers/json"), answer)

    async def call_each(engine):
        for call in (engine.info, engine.list_images, engine.list_images_in_use):
            with pytest.raises(EngineError, match="unexpected answer"):
                await call()

    with_engine(tmp_path, fake, call_each)
