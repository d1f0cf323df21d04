"""At which address the ingress and the names service reach the tasks on their own host."""

import asyncio
import json
import socket

import msgspec
import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from mesosctl.runtime.balancing.host_addresses import choose_address
from mesosctl.runtime.ingress import feed as feed_module
from mesosctl.runtime.ingress import listeners
from mesosctl.runtime.ingress.feed import RouteFeed
from mesosctl.runtime.ingress.loopback_tasks import find_loopback_only
from mesosctl.runtime.ingress.settings import IngressSettings, read_settings
from mesosctl.shared.marathon_model.ingress import IngressRoute, Upstream
from tests.unit.marathon.served_apps import SHOP, Cluster

REAL, DEBIAN = "192.0.2.1", "127.0.1.1"


@pytest.mark.parametrize(
    ("resolved", "own", "preferred", "loopback"),
    [
        ([DEBIAN, REAL], "", REAL, {DEBIAN}),
        ([DEBIAN, REAL], "192.0.2.9", REAL, {DEBIAN}),
        ([DEBIAN], REAL, REAL, {DEBIAN}),
        ([DEBIAN], "", DEBIAN, set()),
        ([DEBIAN], "127.0.0.1", DEBIAN, set()),
        (["2001:db8::1", REAL], "", REAL, set()),
        (["::1", DEBIAN, "2001:db8::1"], "", "2001:db8::1", {"::1", DEBIAN}),
        (["fe80::1%eth0"], REAL, "fe80::1", set()),
    ],
)
def test_the_real_address_is_preferred(resolved, own, preferred, loopback):
    assert choose_address(resolved, own) == (preferred, loopback)


@pytest.mark.parametrize(
    ("bound", "is_redirected"),
    [
        ([DEBIAN], True),
        (["0.0.0.0"], False),  # as Docker's proxy does, whatever listens in the container
        ([REAL], False),
        ([DEBIAN, REAL], False),
        (["127.0.0.1"], False),
        ([], False),
    ],
)
def test_only_a_task_that_binds_its_hosts_loopback_address_is_reached_there(bound, is_redirected):
    route = IngressRoute("/web", 0, upstreams=(Upstream("local", REAL, 31000), Upstream("other", "192.0.2.2", 31000)))
    redirected = find_loopback_only([route], {"local": {DEBIAN}}, {(address, 31000) for address in bound})
    assert redirected == ({"/web:0": [Upstream("local", DEBIAN, 31000)]} if is_redirected else {})


def test_the_address_of_a_listening_socket_is_read_from_the_kernel():
    with socket.create_server((DEBIAN, 0)) as server:
        port = server.getsockname()[1]
        assert (DEBIAN, port) in listeners.listening_addresses()
        assert ("0.0.0.0", port) not in listeners.listening_addresses()


@pytest.mark.parametrize(("identity", "own"), [({"address": REAL}, REAL), ({"address": "h1.corp", "ip": REAL}, REAL)])
def test_the_own_address_comes_from_the_identity(tmp_path, identity, own):
    (tmp_path / "settings.json").write_text(json.dumps({"marathons": [], "work_dir": "", "run_dir": ""}))
    (tmp_path / "identity.json").write_text(json.dumps({"name": "h1", **identity}))
    assert read_settings(tmp_path / "settings.json").own_address == own


def test_the_ingress_follows_a_task_that_binds_host_after_it_was_routed(tmp_path, monkeypatch):
    async def look_up_host(name, own_address):
        return choose_address([DEBIAN], own_address)

    monkeypatch.setattr(feed_module, "look_up_host", look_up_host)
    monkeypatch.setattr(feed_module, "_LOOPBACK_CHECK_SECONDS", 0.01)

    async def addresses_before_and_after(task):
        route = IngressRoute("/web", 0, upstreams=(Upstream("web.1", "h1", task.getsockname()[1]),))

        async def answer(request):
            if request.query["after"]:
                await asyncio.Event().wait()
            return web.json_response({"digest": "d", "routes": [msgspec.to_builtins(route)]})

        marathon, changed = web.Application(), asyncio.Event()
        marathon.router.add_get("/v2/ingress", answer)
        async with TestServer(marathon) as server, asyncio.timeout(60):
            url = str(server.make_url("")).rstrip("/")
            settings = IngressSettings(marathons=(url,), work_dir=str(tmp_path), run_dir="", own_address=REAL)
            feed = RouteFeed(lambda: settings, changed)
            following = asyncio.create_task(feed.follow())

            await changed.wait()
            changed.clear()
            before = feed.routes[0].upstreams[0].host
            task.listen()
            await changed.wait()

            following.cancel()
            await asyncio.gather(following, return_exceptions=True)
        return before, feed.routes[0].upstreams[0].host, list(feed.latest.loopback_only)

    with socket.socket() as task:
        task.bind((DEBIAN, 0))
        assert asyncio.run(addresses_before_and_after(task)) == (REAL, DEBIAN, ["/web:0"])


def test_such_a_task_is_served_with_a_warning():
    cluster = Cluster()
    cluster.deploy(SHOP)
    app = cluster.marathon.apps["/web"]
    assert not list(cluster.marathon.serving.find_warnings(app))

    cluster.report("h1", loopback_only={"/web:0": (cluster.running("/web")[0].task_id,)})
    (warning,) = cluster.marathon.serving.find_warnings(app)
    assert (warning.code, "0.0.0.0" in warning.fix, set(cluster.states)) == ("loopback-only", True, {"served"})
