"""Volumes and tasks as the client reads them from an agent's `/state`."""

import asyncio
from pathlib import Path
from typing import Any

import msgspec
import pytest

from mesosctl.clients.volumes import ask_agents, parse_agent_state
from mesosctl.inspection.check.all_checks import run_all_checks
from mesosctl.inventory.initial import generate_inventory, parse_given_hosts
from mesosctl.inventory.load import load_inventory, read_bytes
from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent import views
from mesosctl.runtime.agent.volumes import volume_path
from mesosctl.runtime.http.pieces import json_parts
from mesosctl.runtime.protocol.resources import Resource, Value, Volume
from mesosctl.runtime.server_address import ServerAddress
from mesosctl.tasks.mesos.flags import agent_flags
from mesosctl.transport.http.client import HttpClient
from tests.helpers.runtime.agent_bench import Bench, task
from tests.helpers.runtime.app_server import serving

UUID = "c7357586-8a90-4769-ab5c-96adb30d5f5c"
Source = Resource.DiskInfo.Source
SOURCES = [
    None,
    Source(type=Source.Type.PATH, path=Source.Path("/disks/a")),
    Source(type=Source.Type.MOUNT, mount=Source.Mount("/disks/b")),
]


def state_of(bench: Bench) -> Any:
    address = ServerAddress("127.0.0.1", 5051, "127.0.0.1", 5051, "a1")
    view = views.state_view(bench.agent, address, {"work_dir": "/w"}, 0.0)
    return msgspec.json.decode(b"".join(asyncio.run(json_parts(view))))


@pytest.mark.parametrize("source", SOURCES)
def test_an_unregistered_agent_reports_its_volume_where_it_keeps_it(source: Source | None) -> None:
    disk = Resource(name="disk", type=Value.Type.SCALAR, scalar=Value.Scalar(64))
    volume = msgspec.structs.replace(
        disk,
        reservations=(Resource.ReservationInfo(type=Resource.ReservationInfo.Type.DYNAMIC, role="shop/eu"),),
        disk=Resource.DiskInfo(
            persistence=Resource.DiskInfo.Persistence(f"shop_db#data#{UUID}"),
            volume=Volume(mode=Volume.Mode.RW, container_path="data"),
            source=source,
        ),
    )
    bench = Bench()
    plain = msgspec.structs.replace(disk, disk=Resource.DiskInfo(source=source) if source else None)
    bench.agent.info = msgspec.structs.replace(bench.agent.info, resources=(plain,))
    bench.agent.handle_master_message(agent_protocol.Checkpoint((volume,)))
    bench.agent.on_disconnected()
    (reported,) = parse_agent_state("a1", state_of(bench), "/unused").volumes
    assert (reported.host, reported.app, reported.container_path, reported.megabytes) == ("a1", "/shop/db", "data", 64)
    assert reported.path == str(volume_path("/w", volume))


@pytest.mark.parametrize(
    ("task_id", "app"),
    [
        (f"shop_web.{UUID}", "/shop/web"),
        (f"web.v2.instance-{UUID}._app.1", "/web.v2"),
        (f"shop_pod.instance-{UUID}.sidecar.3", "/shop/pod"),
        ("spark-17", ""),
    ],
)
def test_tasks_are_reported_with_their_app_or_pod(task_id: str, app: str) -> None:
    bench = Bench()
    bench.run(task(task_id))
    assert [(each.id, each.app, each.framework) for each in parse_agent_state("a1", state_of(bench), "/w").tasks] == [
        (task_id, app, "fw")
    ]


def test_an_agent_that_gives_no_report_is_not_taken_for_an_empty_one(tmp_path: Path) -> None:
    inventory = tmp_path / "inventory.yaml"
    inventory.write_text(
        "name: c\nsecure: false\nhosts:\n"
        "  m1: {address: 10.0.0.1, roles: [zookeeper, master]}\n"
        "  a1: {address: 10.0.0.2, roles: [agent]}\n"
        "  a2: {address: 10.0.0.3, roles: [agent]}\n"
    )
    with serving(lambda *_: (200, {})) as empty, serving(lambda *_: (503, b"recovering")) as busy:
        urls = {"http://10.0.0.2:5051": empty.url, "http://10.0.0.3:5051": busy.url}
        first, second = ask_agents(load_inventory(inventory), lambda url: HttpClient(urls[url]))
    assert (first.host, first.error) == ("a1", None)
    assert second.error
    assert (second.error.where, second.error.what) == ("a2", "the agent refuses /state: recovering")


@pytest.mark.parametrize(
    ("change", "flag", "severities", "warnings"),
    [
        (("", ""), "7days", ["ok"], 0),
        (("name: c", "name: c\nvolume_retention: null"), None, ["warning"], 0),
        (("name: c", "name: c\nvolume_retention: 0secs"), "0secs", ["ok"], 0),
        (("name: c", "name: c\ndistribution: preinstalled"), None, [], 0),
        (("name: c", "name: c\ndistribution: preinstalled\nvolume_retention: 7days"), None, [], 1),
    ],
)
def test_the_trash_is_on_by_default_and_check_suggests_it_to_others(
    tmp_path: Path, change: tuple[str, str], flag: str | None, severities: list[str], warnings: int
) -> None:
    text = (
        generate_inventory("c", parse_given_hosts(["10.0.0.1", "10.0.0.2", "10.0.0.3"]))
        .replace(", ingress]", "]")
        .replace(*change)
    )
    loaded = read_bytes(text.encode(), tmp_path / "inventory.yaml")
    cluster = loaded.cluster
    assert cluster
    assert agent_flags(cluster, cluster.hosts[0]).get("volume_retention") == flag
    assert [each.severity for each in run_all_checks(cluster, {}, {}) if each.id == "volume-trash"] == severities
    assert sum("volume_retention" in each.message for each in loaded.warnings) == warnings
