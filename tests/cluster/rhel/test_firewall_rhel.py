"""The stand-in of Rocky Linux (`mock_host.py`) with firewalld on, from `init` to a healthy app."""

from pathlib import Path
from typing import Any

import pytest

from mesosctl.errors import ExitCode
from tests.cluster import proxy_site
from tests.cluster.labs import initialized
from tests.cluster.rhel.mock_host import mirror_zookeeper, rhel_lab, serve, use_repository

pytestmark = pytest.mark.slow


def test_from_init_to_a_healthy_app(state_home: None, tmp_path: Path) -> None:
    """The inventory only gains the key for the login, and the local mirrors."""
    (tmp_path / "site").mkdir()
    with rhel_lab("rhel-firewall", 1, firewalld=True) as lab, proxy_site.site(lab, tmp_path / "site") as site:
        cluster = initialized(lab, {"h1": "zookeeper master marathon agent"}, tmp_path / "inventory.yaml")
        serve(lab, site)
        cluster.code = tmp_path
        mirror_zookeeper(site.folder / "apache", cluster.code)
        server = f"{site.outside}:{site.web_port}"
        use_repository(cluster.lab, "h1", server)

        def use_mirrors(document: dict[str, Any]) -> None:
            document["docker"] = {"repository": f"http://{server}/docker"}
            document.setdefault("zookeeper", {})["mirror"] = f"http://{server}/apache"

        cluster.edit(use_mirrors)
        assert cluster.sh("h1", "systemctl start firewalld && firewall-cmd --state") == "running\n"
        assert "h1 firewalld: open 5050, 5051, 8080, 31000-32000 for everybody" in cluster.changed("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        app = tmp_path / "web.json"
        app.write_text(cluster.mesosctl("example", "web").stdout)
        cluster.mesosctl("app", "run", str(app))
        cluster.mesosctl("plan")

        cluster.assign(h1="zookeeper master marathon agent monitoring")
        said = cluster.report("check", expect=ExitCode.FAILED)["findings"]  # no repository has Prometheus
        exposed = "the service cockpit in firewalld's zone public admits everybody to port 9090 (Prometheus)"
        assert [finding["check"] for finding in said if finding["message"].startswith(exposed)] == ["firewall"]
