"""What an agent makes of containerd's image store: the origins and fingerprints of images, and interrupted pulls."""

import asyncio
import json
from contextlib import suppress
from pathlib import Path

import pytest

from mesosctl.runtime.agent.docker_garbage import DockerGarbage
from mesosctl.runtime.agent.garbage import Kind
from mesosctl.runtime.agent.image_origins import Origin, fetch_origin
from mesosctl.runtime.agent.image_pruning import ImagePruner
from mesosctl.runtime.docker.answers import EngineInfo, ImageSummary, decode
from tests.unit.executors.fake_engine import FakeEngine, with_engine

RECORDED = Path(__file__).parents[2] / "data/docker29"
PULLED = json.loads((RECORDED / "image-pulled-by-hand.json").read_text())
LOADED = json.loads((RECORDED / "image-loaded.json").read_text())
INFO = {"DriverStatus": [["driver-type", "io.containerd.snapshotter.v1"]]}


@pytest.mark.parametrize(
    ("api", "name", "answer", "origin"),
    [
        ("1.53", "registry.example:5443/hand:latest", PULLED, Origin.REGISTRY),
        (
            "1.55",
            "nginx",
            PULLED | {"Identity": {"Pull": [{"Repository": "docker.io/library/nginx"}]}},
            Origin.REGISTRY,
        ),
        ("1.53", "registry.example:5443/renamed", PULLED, Origin.LOCAL),
        ("1.53", "registry.example:5443/loaded", LOADED, Origin.LOCAL),
        ("1.52", "registry.example:5443/hand", PULLED, Origin.UNKNOWN),
    ],
)
def test_the_origin_of_an_image_is_known_as_soon_as_docker_is_upgraded(tmp_path, api, name, answer, origin):
    fake, path = FakeEngine("1.51"), f"images/{answer['Id']}/json"
    fake.answers[path] = answer

    async def ask(engine):
        image = await engine.inspect_image(answer["Id"])
        fake.newest = api
        assert await fetch_origin(name, image, engine, decode(INFO, EngineInfo)) is origin

    with_engine(tmp_path, fake, ask)
    assert ((f"1.53 {path}", None) in fake.asked) == (origin is not Origin.UNKNOWN)


@pytest.mark.parametrize(
    ("change", "is_same"),
    [
        ({"Id": "other", "Config": LOADED["Config"] | {"User": "", "Env": None, "Labels": {}, "Image": "x"}}, True),
        ({"Config": LOADED["Config"] | {"Env": ["BUILD=2"]}}, False),
        ({"RootFS": PULLED["RootFS"]}, False),
    ],
)
def test_a_fingerprint_depends_on_the_build_and_not_on_the_engine(change, is_same):
    assert (decode(LOADED | change, ImageSummary).fingerprint == decode(LOADED, ImageSummary).fingerprint) is is_same


def test_interrupted_pulls_are_discarded_once_and_never_during_a_pull(tmp_path):
    fake = FakeEngine()
    fake.answers["info"] = INFO

    async def collect(engine):
        pruner = ImagePruner(engine, str(tmp_path), None, float)
        owner = DockerGarbage(engine, pruner, str(tmp_path), dict, float)
        await owner.list_places()
        (garbage,) = await owner.list_garbage(Kind.PARTIAL_PULL)
        async with pruner.partial_pulls.track_pull():
            await garbage.remove()
            assert [waiting.remove for waiting in await owner.list_garbage(Kind.PARTIAL_PULL)] == [None]
        await garbage.remove()
        assert not await owner.list_garbage(Kind.PARTIAL_PULL)

        with suppress(TimeoutError):
            async with asyncio.timeout(0), pruner.partial_pulls.track_pull():
                await asyncio.Event().wait()
        assert await owner.list_garbage(Kind.PARTIAL_PULL)

    with_engine(tmp_path, fake, collect)
    assert [path for path, _ in fake.asked] == ["1.41 info", "1.41 images/prune"]
