"""The README's commands on hosts from `lab up --from IMAGE`, whose only way out is a proxy.

With MESOSCTL_TESTS_IMAGE, the first test takes that image instead of a local Debian. GitHub's jobs set it to the real
Ubuntu and Rocky Linux, so that test must assume nothing about the hosts' system.
"""

import json
import os
import re
import shutil
import sys
from pathlib import Path
from urllib.parse import quote

import pytest

from mesosctl import lab
from mesosctl.errors import RefusedError, UsageError
from mesosctl.lab import ImageKind, Lab, UserImage
from mesosctl.lab.builds import BuildError
from tests.cluster import base_images, proxy_site
from tests.cluster.conftest import page
from tests.cluster.desk import Desk
from tests.cluster.rhel import mock_host
from tests.conftest import temporary_lab
from tests.helpers.sites import lab_proxy
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

NGINX = Path(__file__).parents[3] / "examples/nginx.json"


def test_the_readme_works_on_hosts_from_an_image(tmp_path: Path) -> None:
    given = os.environ.get("MESOSCTL_TESTS_IMAGE")
    image = UserImage(given) if given else base_images.debian()
    with (
        temporary_lab("image", 2, ImageKind.PLAIN, image) as hosts,
        lab_proxy.running(hosts.hosts[0].address, tmp_path / "first") as first,
        lab_proxy.running(hosts.hosts[0].address, tmp_path / "second") as second,
    ):
        desk = desk_of(hosts, tmp_path)
        assert_bare_servers(desk, hosts, image)
        lab_proxy.cut_off(hosts)

        write_inventory(desk, hosts, first.url)
        install_and_run_nginx(desk, hosts)
        assert first.requests()

        write_inventory(desk, hosts, second.url)
        lab_proxy.stop(first.folder)
        desk.type("mesosctl proxy set")
        assert second.address.removeprefix("http://").rstrip("/") in desk.type("mesosctl proxy show")
        desk.type("mesosctl plan")


def test_the_readme_works_on_a_host_from_an_image_with_dnf(tmp_path: Path) -> None:
    """Two more lines lead to the local mirrors that stand in for the internet; a third says what this kernel has."""
    image = base_images.rocky()
    with temporary_lab("dnf", 1, ImageKind.PLAIN, image) as hosts, proxy_site.site(hosts, tmp_path) as mirrors:
        desk = desk_of(hosts, tmp_path)
        assert_bare_servers(desk, hosts, image)
        assert hosts.exec("h1", ["rpm", "--query", "gzip"]).returncode == 0, "dnf has installed what the image lacked"
        assert hosts.exec("h1", ["stat", "--format=%a", "/etc/shadow"]).stdout == b"400\n"
        lab_proxy.cut_off(hosts)

        server = f"{mirrors.outside}:{mirrors.web_port}"
        mock_host.serve(hosts, mirrors)
        mock_host.use_repository(hosts, "h1", server)
        mock_host.mirror_zookeeper(mirrors.folder / "apache", tmp_path / "code")
        desk.environment = {**desk.environment, "PYTHONPATH": str(tmp_path / "code")}

        login = f"{proxy_site.USER}:{quote(proxy_site.PASSWORD, safe='')}"
        write_inventory(
            desk,
            hosts,
            f"http://{login}@{mirrors.outside}:{mirrors.gate_port}/",
            f"docker: {{repository: 'http://{server}/docker'}}",
            f"zookeeper: {{mirror: 'http://{server}/apache'}}",
            "selinux: disabled",
        )
        install_and_run_nginx(desk, hosts)
        desk.type("mesosctl plan")


@pytest.mark.parametrize(
    ("name", "instruction", "error", "said"),
    [
        ("no-apt", "RUN rm /usr/bin/apt-get", UsageError, "has neither apt-get nor dnf"),
        ("no-shell", "RUN rm /bin/sh", UsageError, "cannot run a shell"),
        ("no-packages", "RUN rm /etc/apt/sources.list", BuildError, "could not be built: E: .*[Pp]ackage"),
    ],
)
def test_an_unfit_image_leaves_no_lab(name: str, instruction: str, error: type[Exception], said: str) -> None:
    image = base_images.derived(base_images.debian(), f"mesosctl-test-{name}", instruction)
    with pytest.raises(error, match=said):
        lab.up(f"t{os.getpid()}-unfit", 1, release=image)
    assert f"t{os.getpid()}-unfit" not in [one.name for one in lab.list_labs()]


def desk_of(hosts: Lab, folder: Path) -> Desk:
    """A person whose default SSH key opens the hosts."""
    home = folder / "home"
    (home / ".ssh").mkdir(parents=True)
    shutil.copy(hosts.key, home / ".ssh/id_ed25519")
    path = os.pathsep.join([str(Path(sys.executable).parent), os.environ["PATH"]])
    return Desk(home, {**os.environ, "HOME": str(home), "PATH": path, "LC_ALL": "C.UTF-8"})


def assert_bare_servers(desk: Desk, hosts: Lab, image: UserImage) -> None:
    again = f"mesosctl lab up --name {hosts.name} --hosts {len(hosts.hosts)} --from {image} --output json"
    described = json.loads(desk.type(f"{again} 2>/dev/null"))
    assert (described["image"], described["release"]) == ("plain", image.name)
    with pytest.raises(RefusedError, match=f"plain hosts of {image}"):
        lab.up(hosts.name, len(hosts.hosts), ImageKind.PLAIN)

    ssh = f"mesosctl lab ssh --name {hosts.name}"
    assert desk.type(f"{ssh} ops@h1 sudo -n id -un").strip() == "root"
    assert desk.type(f"{ssh} h1 systemctl is-active systemd-logind").strip() == "active"
    assert desk.type(f"{ssh} h1 'command -v docker java; ls /usr/sbin/policy-rc.d 2>/dev/null; true'") == ""


def write_inventory(desk: Desk, hosts: Lab, proxy: str, *more: str) -> None:
    """The README's inventory, with the first host as the server and the last as the agent."""
    server, agent = hosts.hosts[0].address, hosts.hosts[-1].address
    lines = [f"masters: [{server}]", f"zookeepers: [{server}]", f"slaves: [{agent}]", f"proxy: {proxy}", *more]
    (desk.folder / "inventory.yaml").write_text("".join(f"{line}\n" for line in lines))


def install_and_run_nginx(desk: Desk, hosts: Lab) -> None:
    desk.type("mesosctl bootstrap inventory.yaml")
    assert re.search(r"status \S+: green", desk.type("mesosctl start-cluster"))
    assert "0 failed" in desk.type("mesosctl verify --junit report.xml")

    desk.type(f"mesosctl lab load --name {hosts.name} nginx")
    screen = desk.type(f"mesosctl app apply {NGINX}")
    [place] = set(re.findall(rf"{hosts.hosts[-1].address}:3\d{{4}}", screen))
    eventually(lambda: "<title>Welcome to nginx!</title>" in page(f"http://{place}/"))
