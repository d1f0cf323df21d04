"""What the apps on one agent share: downloads, the image cache, and the rule that hides their values."""

from __future__ import annotations

import asyncio
from collections import Counter
from pathlib import Path

import msgspec
import pytest

from mesosctl.runtime.agent.docker_entry import reaches_host_as_root
from mesosctl.runtime.agent.private_images import PrivateImages
from mesosctl.runtime.agent.records import ExecutorRecord
from mesosctl.runtime.agent.shares import Shares
from mesosctl.runtime.container_rights import STAY_UNPRIVILEGED
from mesosctl.runtime.http import redaction as of_mesos
from mesosctl.runtime.marathon.api import redaction as of_marathon
from mesosctl.runtime.protocol.basics import ExecutorID, Label, Parameter
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo, Environment
from mesosctl.runtime.protocol.resources import Volume
from mesosctl.runtime.protocol.tasks import ExecutorInfo
from mesosctl.shared.logins import LoginEntry

SECRET_FILE = Volume(mode=Volume.Mode.RO, container_path="/s", source=Volume.Source(type=Volume.Source.Type.SECRET))
OWN_PATH = Volume(mode=Volume.Mode.RW, container_path="/srv", host_path="data")
HOST_PATH = Volume(mode=Volume.Mode.RW, container_path="/srv", host_path="/etc")


def test_hanging_downloads_of_one_app_delay_no_other() -> None:
    started: Counter[str] = Counter()

    async def scenario() -> None:
        shares, network = Shares(2), asyncio.Event()

        async def download(app: str) -> None:
            async with shares.take_slot(app):
                started[app] += 1
                await network.wait()

        downloads = asyncio.gather(*map(download, ["/a/many"] * 50 + ["/b/web"]))
        await asyncio.sleep(0)
        assert started == {"/a/many": 2, "/b/web": 1}
        network.set()
        await downloads

    asyncio.run(scenario())
    assert started["/a/many"] == 50


def test_an_image_is_private_to_the_groups_that_pulled_it_with_their_own_login(tmp_path: Path) -> None:
    PrivateImages(str(tmp_path)).record_private_pull("private", "/b/img", was_cached=False)
    images = PrivateImages(str(tmp_path))
    images.record_private_pull("from a bundle", "/b/img", was_cached=True)
    assert [images.may_use("private", app) for app in ("/b/eu/other", "/a/img", "/bb")] == [True, False, False]
    assert images.may_use("from a bundle", "/a/img")
    images.record_public_pull("private")
    assert images.may_use("private", "/a/img")


@pytest.mark.parametrize(
    ("mount", "is_confined", "is_refused"),
    [(SECRET_FILE, False, False), (OWN_PATH, False, True), (OWN_PATH, True, False), (HOST_PATH, True, True)],
)
def test_deploy_enters_the_containers_that_it_may_run(mount: Volume, is_confined: bool, is_refused: bool) -> None:
    parameters = (Parameter(*STAY_UNPRIVILEGED), Parameter("user", "1000")) if is_confined else ()
    docker = ContainerInfo.DockerInfo("nginx", ContainerInfo.DockerInfo.Network.BRIDGE, parameters=parameters)
    container = ContainerInfo(type=ContainerInfo.Type.DOCKER, docker=docker, volumes=(mount,))
    info = ExecutorInfo(executor_id=ExecutorID("e"), container=container)
    executor = ExecutorRecord(info=info, container_id="c", directory="/c", user=None, is_command=True, launched_at=0)
    assert reaches_host_as_root(executor) is is_refused


def test_all_servers_hide_the_same_values() -> None:
    url = "http://user:SECRET@example.com/x.tgz?X-Amz-Signature=SECRET"
    app = {
        "id": "/b/web",
        "env": {"TOKEN": "SECRET"},
        "container": {"docker": {"parameters": [{"key": "log-opt", "value": "splunk-token=SECRET"}]}},
        "fetch": [{"uri": url}],
        "labels": {"source": url},
    }
    reader = LoginEntry(name="reader", kind="read")
    shown = msgspec.json.decode(asyncio.run(of_marathon.redact_json(msgspec.json.encode(app), reader)))
    messages = (
        Environment.Variable(name="TOKEN", value="SECRET"),
        Parameter("log-opt", "splunk-token=SECRET"),
        CommandInfo.URI(url),
        Label("source", url),
    )
    values = [message.value for message in of_mesos.redact_secrets(messages)]
    assert values == ["****", "****", *["http://****@example.com/x.tgz?****"] * 2]
    parameter = shown["container"]["docker"]["parameters"][0]
    assert [shown["env"]["TOKEN"], parameter["value"], shown["fetch"][0]["uri"], shown["labels"]["source"]] == values
