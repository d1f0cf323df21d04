"""What is too large for ZooKeeper holds Marathon up at no time, whatever its flags say."""

import random
from pathlib import Path

import pytest

from tests.integration.marathon import Marathon
from tests.integration.zookeeper import ZooKeeper

APP = {"id": "/a", "cmd": "x", "instances": 0}
LARGE = {**APP, "id": "/large", "labels": {"noise": random.Random(1).randbytes(1_200_000).hex()}}
RAISED_LIMITS = ("--limits", "text_length=3000000,definition_size=3000000")


@pytest.fixture
def marathon(zookeeper: ZooKeeper, tmp_path: Path) -> Marathon:
    """It has no master. After it has ended, the next one leads once the session has expired."""
    return Marathon(tmp_path, "127.0.0.1:1", zookeeper.url(tmp_path.name), session_seconds=8)


def test_a_large_app_is_refused_and_the_next_is_stored(marathon: Marathon) -> None:
    marathon.start(*RAISED_LIMITS)
    try:
        marathon.until(lambda: marathon.get("/v2/apps").status == 200)
        refused = marathon.request("POST", "/v2/apps", LARGE)
        assert refused.status == 422
        assert "--zk_max_node_size" in refused.json["details"][0]["errors"][0]
        assert marathon.request("POST", "/v2/apps", APP).status == 201
    finally:
        marathon.kill()


def test_marathon_ends_where_zookeeper_takes_less_than_its_flag_says(marathon: Marathon) -> None:
    marathon.start("--zk_max_node_size", "5000000", *RAISED_LIMITS)
    try:
        marathon.until(lambda: marathon.get("/v2/apps").status == 200)
        with pytest.raises(ConnectionError):
            marathon.request("POST", "/v2/apps", LARGE)
        assert marathon.wait() == 101
        assert "raise jute.maxbuffer on its servers" in marathon.log.read_text()
        marathon.start()
        marathon.until(lambda: marathon.get("/v2/apps").json == {"apps": []})
        assert marathon.request("POST", "/v2/apps", APP).status == 201
    finally:
        marathon.kill()
