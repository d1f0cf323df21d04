"""Behind a proxy and a firewall, `upgrade` and `upgrade --finalize` bring a cluster fully up to date."""

from dataclasses import replace

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.labs import initialize, released
from tests.cluster.traffic import copy_with_higher_version
from tests.conftest import temporary_lab
from tests.helpers.releases import LAST_RELEASE
from tests.helpers.sites import lab_proxy

pytestmark = [pytest.mark.hosts, pytest.mark.slow, pytest.mark.timeout(1800)]

ROLES = {"h1": "zookeeper master", "h2": "marathon", "h3": "agent"}
DROP_IN = "/etc/systemd/system/docker.service.d/http-proxy.conf"


@pytest.fixture(scope="module")
def cluster(state_home, tmp_path_factory):
    folder = tmp_path_factory.mktemp("settings")
    with temporary_lab("settings", len(ROLES), ImageKind.BAKED) as hosts:
        yield Cluster(hosts, folder / "inventory.yaml")


@pytest.fixture(scope="module")
def previous(cluster):
    folder = cluster.inventory.parent
    install = "DEBIAN_FRONTEND=noninteractive apt-get -qy install --no-install-recommends"
    cluster.sh("h3", f"apt-get -q update && {install} ufw && ufw allow 22/tcp && ufw --force enable")
    cluster.sh("h3", """mkdir -p /etc/docker && echo '{"live-restore": false}' >/etc/docker/daemon.json""")

    with lab_proxy.running(cluster.entry("h1"), folder / "proxy") as proxy:
        (folder / "password").write_text(proxy.password)
        login = {"username": lab_proxy.USER, "password": f"file:{folder}/password"}
        settings = {"http": proxy.address, "https": proxy.address, **login}
        previous = initialize(released(cluster, LAST_RELEASE, folder), ROLES, "--open")
        previous.edit(lambda document: document.update(firewall="managed", proxy=settings))
        previous.mesosctl("bootstrap", "--yes")
        previous.mesosctl("start-cluster")
        previous.mesosctl("plan")
        yield previous


def test_the_plan_is_clean_after_finalizing(cluster, previous):
    assert "credentials_for: everyone" in cluster.mesosctl("upgrade", "--yes", expect=ExitCode.REFUSED).stderr
    cluster.edit(lambda document: document["proxy"].update(credentials_for="everyone"))
    cluster.mesosctl("upgrade", "--yes")
    cluster.mesosctl("upgrade", "--finalize", "--yes")
    cluster.mesosctl("plan")
    cluster.comes_to_break(set())


def test_a_restart_of_docker_that_would_stop_tasks_is_left_to_bootstrap(cluster, previous, tmp_path):
    newer = replace(cluster, code=copy_with_higher_version(tmp_path))
    template = newer.code / f"mesosctl/templates{DROP_IN}.j2"
    template.write_text(f"{template.read_text()}\nEnvironment=NEW_SETTING=1\n")
    engine = cluster.sh("h3", "pidof dockerd")

    newer.mesosctl("upgrade", "--yes")
    assert f"{DROP_IN} on h3" in newer.mesosctl("upgrade", "--finalize", "--yes").stderr
    assert cluster.sh("h3", "pidof dockerd") == engine
    newer.mesosctl("plan", expect=ExitCode.CHANGES_PENDING)

    for command in ("bootstrap", "upgrade", "secure"):
        assert "[downgrade]" in cluster.mesosctl(command, "--yes", expect=ExitCode.REFUSED).stderr
    cluster.mesosctl("upgrade", "--yes", "--accept", "downgrade")
    cluster.mesosctl("plan")
