"""What the apps on one agent share: downloads, the image cache, and the rule that hides their values."""

from __future__ import annotations

import asyncio
from collections import Counter
from pathlib import Path

import msgspec

from mesosctl.logins import LoginEntry
from mesosctl.runtime.agent.private_images import PrivateImages
from mesosctl.runtime.agent.shares import Shares
from mesosctl.runtime.http import redaction as of_mesos
from mesosctl.runtime.marathon.api import redaction as of_marathon
from mesosctl.runtime.protocol.basics import Label, Parameter
from mesosctl.runtime.protocol.containers import CommandInfo, Environment


def test_hanging_downloads_of_one_app_delay_no_other() -> None:
    started: Counter[str] = Counter()

    async def scenario() -> None:
        shares, network = Shares(2), asyncio.Event()

        async def download(app: str) -> None:
            async with shares.turn(app):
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
    PrivateImages(str(tmp_path)).admit("private", "/b/img", was_cached=False)
    images = PrivateImages(str(tmp_path))
    images.admit("from a bundle", "/b/img", was_cached=True)
    assert [images.may_use("private", app) for app in ("/b/eu/other", "/a/img", "/bb")] == [True, False, False]
    assert images.may_use("from a bundle", "/a/img")
    images.publish("private")
    assert images.may_use("private", "/a/img")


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
    shown = msgspec.json.decode(asyncio.run(of_marathon.redacted(msgspec.json.encode(app), reader)))
    messages = (
        Environment.Variable(name="TOKEN", value="SECRET"),
        Parameter("log-opt", "splunk-token=SECRET"),
        CommandInfo.URI(url),
        Label("source", url),
    )
    values = [message.value for message in of_mesos.redacted(messages)]
    assert values == ["****", "****", *["http://****@example.com/x.tgz?****"] * 2]
    parameter = shown["container"]["docker"]["parameters"][0]
    assert [shown["env"]["TOKEN"], parameter["value"], shown["fetch"][0]["uri"], shown["labels"]["source"]] == values
