"""docs/tutorial.md and examples/shop, typed as they are written. `pytest -s` shows the screen and the figures."""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.desk import blocks
from tests.cluster.shop import EXAMPLE, Customers, failed, load_images
from tests.cluster.sites import site_of
from tests.cluster.updates import update_on, version
from tests.helpers.sites.site_table import GATE
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.hosts

TUTORIAL = Path(__file__).parents[3] / "docs" / "tutorial.md"
SHOP = EXAMPLE / "README.md"
HOSTS = ("h1", "h2", "h3")
WEBHOOK = """
import http.server
class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with open("/srv/alerts", "ab") as log:
            log.write(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(204)
        self.end_headers()
http.server.HTTPServer(("", 9999), Webhook).serve_forever()
"""


@pytest.fixture
def site(request, state_home, tmp_path):
    layout, kind = request.param
    with site_of("tutorial", layout, len(HOSTS), tmp_path, kind) as made:
        yield made


@pytest.fixture
def cluster(site):
    return Cluster(site.lab, site.desk.folder / "inventory.yaml", site=site)


@pytest.fixture
def desk(site):
    examples = {name: f"10.0.0.1{name[1]}" for name in HOSTS}
    entries = {f"{name}={example}": f"{name}={site.entries[name]}" for name, example in examples.items()}
    addresses = {example: site.lab.host(name).address for name, example in examples.items()}
    return replace(site.desk, environment={**site.desk.environment, "no_proxy": "*"}, placeholders=entries | addresses)


def open_shop(cluster, desk):
    """The tutorial, and the shop up to its first dump."""
    desk.follow(TUTORIAL, "Describe the cluster", "Install and start it")
    setup = list(desk.seconds)
    load_images(cluster.lab)
    desk.follow(TUTORIAL, "Run a service", "Break it")
    assert desk.skipped(TUTORIAL) == []

    for definition in EXAMPLE.glob("*.yaml"):
        desk.save(definition.name, definition.read_text())
    desk.seconds.clear()
    desk.follow(SHOP, "Deploy")
    typed = [*setup, *desk.seconds]
    seconds = sum(seconds for _, seconds in typed)
    print(f"{cluster.lab.image} hosts: the shop's first HTTPS answer after {len(typed)} commands and {seconds:.0f} s")
    assert len(typed) <= 8

    # The order must outlast its task, and the volume's way through a file.
    desk.type("mesosctl volume export /shop/db db.tar --yes")
    desk.type("mesosctl volume import /shop/db db.tar --yes")
    desk.follow(SHOP, "Dump the database every night")
    assert "teapot" in dumps(cluster)


def dumps(cluster):
    return "".join(cluster.sh(host, "cat /var/backups/shop/*.sql 2>/dev/null || true") for host in HOSTS)


def booted(cluster, host):
    return int(cluster.sh(host, "systemctl show --timestamp=unix --value -p UserspaceTimestamp").strip("@\n"))


@pytest.mark.parametrize("site", [(GATE["tutorial"], ImageKind.BAKED)], indirect=True, ids=["baked"])
def test_the_tutorial_leads_to_a_shop_behind_https(cluster, desk, tmp_path):
    open_shop(cluster, desk)

    # With a single address, the customers have no other ingress host to turn to.
    (tmp_path / "ca.pem").write_text(desk.type("cat ~/.local/state/mesosctl/mesos/ca.pem"))
    customers = Customers([cluster.lab.host("h1").address], tmp_path / "ca.pem")
    with customers.shopping():
        desk.type("mesosctl restart mesos-names --yes")
        desk.type("mesosctl restart mesos-ingress --limit h1 --yes")
    assert customers.list_confirmed_orders()
    assert failed(customers.visits + customers.orders) == []


@pytest.mark.slow
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("site", [(GATE["plain"], ImageKind.PLAIN)], indirect=True, ids=["plain"])
def test_a_shop_on_bare_hosts_keeps_serving_through_releases_and_reboots(cluster, desk):
    open_shop(cluster, desk)
    hosts = yaml.safe_load(cluster.inventory.read_text())["hosts"]
    ingresses = [host["address"] for host in hosts.values() if "ingress" in host["roles"]]
    assert len(ingresses) == 2
    customers = Customers(ingresses, desk.folder / ".local/state/mesosctl/mesos/ca.pem")

    with customers.shopping():
        desk.type("sed 's/30 2 /* * /' dump.yaml | mesosctl job apply -")
        desk.follow(SHOP, "Release")
        eventually(lambda: "item-0" in dumps(cluster), 180)
        desk.type("mesosctl job apply dump.yaml")
    assert failed(customers.visits + customers.orders) == []
    assert {visit.text for visit in customers.visits} == {"Welcome to the shop\n", "Welcome back to the shop\n"}

    before = {host: booted(cluster, host) for host in HOSTS}
    with update_on(cluster, *HOSTS, script="touch /run/reboot-required"), customers.shopping():
        screen = desk.follow(SHOP, "Patch and reboot the hosts")
        assert {version(cluster, host) for host in HOSTS} == {"2"}
    boots = {host: booted(cluster, host) for host in HOSTS}
    assert all(boots[host] > before[host] for host in HOSTS)
    assert "/shop/db" in screen, "the plan names the app that will be down"

    refused = failed(customers.orders)
    print(f"failed: {len(failed(customers.visits))} of {len(customers.visits)} visits,", end=" ")
    print(f"{len(refused)} of {len(customers.orders)} orders, within {refused[-1].at - refused[0].at:.0f} s")
    assert failed(customers.visits) == []
    assert {(order.status, order.text) for order in refused} == {(503, "The database is unavailable.\n")}
    volumes = json.loads(desk.type("mesosctl volume list --output json 2>/dev/null"))["volumes"]
    (volume,) = (volume for volume in volumes if volume["state"] == "live")
    assert [host for host in HOSTS if refused[0].at <= boots[host] + 1 <= refused[-1].at] == [volume["host"]]
    committed = {order.path.removeprefix("/orders/") for order in customers.orders if order.status == 200}
    assert committed | {"teapot"} <= set(customers.ask("GET", "/orders").text.split())

    cluster.lab.exec("h1", ["systemd-run", "python3", "-c", WEBHOOK]).check_returncode()
    alerts = dict(blocks(SHOP, "Hear about a failed dump"))["yaml"]
    alerts = re.sub(r"https://[^\]]+", f"http://{hosts['h1']['address']}:9999/", alerts)
    cluster.edit(lambda inventory: inventory.update(yaml.safe_load(alerts)))
    cluster.edit(lambda inventory: inventory["hosts"]["h3"]["roles"].append("monitoring"))
    desk.follow(SHOP, "Hear about a failed dump")
    eventually(lambda: "shop.dump" in cluster.sh("h1", "cat /srv/alerts 2>/dev/null || true"), 300)
    eventually(lambda: committed <= set(customers.ask("GET", "/orders").text.split()))
    assert desk.skipped(SHOP) == []
