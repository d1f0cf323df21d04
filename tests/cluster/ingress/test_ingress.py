"""The ingress of a secured cluster, on a host that has no other role."""

import json
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl import lab
from mesosctl.lab import ImageKind
from mesosctl.transport.http.client import Login
from tests.cluster.conftest import page
from tests.cluster.ingress_app import APP, https
from tests.cluster.labs import cluster_of, initialize
from tests.conftest import LabFactory
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[3]


def test_ingress_serves_https_outlives_marathon_and_goes_without_a_trace(make_lab: LabFactory, tmp_path: Path) -> None:
    roles = {"h1": "zookeeper master marathon agent", "h2": "ingress"}
    with cluster_of(make_lab, "ingress", roles, ImageKind.BAKED, tmp_path) as cluster:
        cluster.inventory.unlink()
        cluster.sh("h2", "dpkg --purge haproxy")  # so that bootstrap installs it, and reset removes it
        initialize(cluster, roles).mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        (tmp_path / "app.json").write_text(json.dumps(APP))
        told = cluster.mesosctl("app", "apply", "--yes", str(tmp_path / "app.json")).stdout
        assert "URL: https://shop.apps.example/" in told
        assert "HAPROXY_0_BACKEND_HEAD is not supported" in told
        eventually(lambda: page(f"http://{cluster.lab.host('h2').address}:10080") == "shop\n")

        lab.load(cluster.lab, "nginx", ("h1",))
        cluster.mesosctl("app", "apply", "--yes", str(ROOT / "examples" / "nginx.json"))
        unlabelled = f"http://{cluster.lab.host('h2').address}:10000"
        eventually(lambda: "Welcome to nginx!" in cluster.sh("h1", f"curl -s --noproxy '*' {unlabelled} || true"))
        assert "nginx" not in page(unlabelled), "this machine is not one of the cluster's hosts"

        process = cluster.sh("h2", "systemctl show -p MainPID mesos-ingress")
        cluster.edit(lambda document: document.update(ingress={"domains": ["*.apps.example"]}))
        assert cluster.changed("bootstrap", "--yes") == [
            "h1 record of members and certificates",
            "h2 file /etc/mesos-ingress/cluster.pem",
        ]
        eventually(lambda: https(cluster, "h2", 443, "shop.apps.example") == (200, "shop\n"))
        assert cluster.sh("h2", "systemctl show -p MainPID mesos-ingress") == process
        assert not cluster.broken("-k", "ingress")
        status = cluster.status()
        assert (status["ingress"]["tasks"], status["ingress"]["trouble"]) == (2, "")
        assert [each["kind"] for each in status["hosts"][1]["certificates"]] == ["ingress"]

        login = Login(*json.loads(cluster.sh("h2", "cat /etc/mesos-ingress/settings.json"))["login"].split(":"))
        for path, expected in (("/v2/ingress", 200), ("/v2/apps", 403), ("/v2/events", 403)):
            assert https(cluster, "h1", 8080, "h1", path, Authorization=login.header)[0] == expected

        cluster.sh("h1", "systemctl stop marathon")
        cluster.mesosctl("restart", "mesos-ingress", "--yes")
        assert https(cluster, "h2", 443, "shop.apps.example") == (200, "shop\n")
        assert "cannot follow Marathon" in cluster.status_text()

        cluster.sh("h1", "systemctl start marathon")
        shutil.copytree(ROOT / "mesosctl", tmp_path / "next" / "mesosctl")
        (tmp_path / "next" / "mesosctl" / "runtime" / "next.py").touch()
        newer = replace(cluster, code=tmp_path / "next")
        assert "h2 service mesos-ingress" in newer.changed("upgrade", "--yes")
        assert https(cluster, "h2", 443, "shop.apps.example") == (200, "shop\n")
        newer.mesosctl("rollback", "--yes")
        assert cluster.sh("h2", "systemctl is-active mesos-ingress") == "active\n"

        cluster.mesosctl("reset", "--data", "--yes-really", cluster.lab.name)
        assert cluster.sh("h2", "ls -d /etc/mesos-* /var/lib/mesos-* /opt/mesos 2>/dev/null || true") == ""
        assert cluster.sh("h2", "systemctl list-units --all --plain --no-legend 'mesos-ingress*'") == ""
        assert cluster.sh("h2", "dpkg-query -W -f '${db:Status-Status}' haproxy || true") != "installed"
