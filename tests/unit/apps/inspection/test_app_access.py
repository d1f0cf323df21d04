"""Which URLs the commands print, and when an app gets its tick."""

from datetime import UTC, datetime
from types import SimpleNamespace

import msgspec
import pytest

from mesosctl.apps.inspection.access import AppAccess, fetch_app_access
from mesosctl.apps.operations.events import AppReport, Reached
from mesosctl.cli.output.app_access import format_access, format_access_warnings
from mesosctl.inventory.load import read_bytes
from mesosctl.security import certificates
from mesosctl.shared.marathon_model.answers.serving import AppUrl


def fetch_access(settings, folder, *hosts):
    roles = "h1: {roles: [zookeeper, master, marathon], zookeeper_id: 1}, h2: {roles: [agent, ingress]}"
    text = f"{{name: c, secure: true, hosts: {{{roles}}}, ingress: {settings}}}"
    cluster = read_bytes(text.encode(), folder / "inventory.yaml").cluster
    urls = tuple(AppUrl(url=f"https://{host}/", port_index=0, state="served", host_name=host) for host in hosts)
    overview = SimpleNamespace(diagnosis=SimpleNamespace(urls=urls), names=(), vips=(), volumes=(), warnings=())
    marathon = SimpleNamespace(overview=lambda id: overview)
    return cluster, fetch_app_access(marathon, cluster, "/web")


def test_a_url_with_a_certificate_of_the_cluster_can_be_tried_without_dns(tmp_path):
    settings = '{domains: ["*.example"], https_port: 8443}'
    cluster, access = fetch_access(settings, tmp_path, "a.shop.example", "shop.example")
    assert access.curl_command == (
        f"curl --cacert {cluster.state_dir}/ca.pem --connect-to ::h2:8443 https://shop.example/"
    )


def test_the_clusters_authority_is_not_offered_for_a_name_that_acme_certifies(tmp_path):
    _, access = fetch_access("{domains: ['*.example.org'], acme: {accept_terms: true}}", tmp_path, "a.example.org")
    assert not access.curl_command


@pytest.mark.parametrize(
    ("state", "required", "is_printed", "warns", "works"),
    [
        ("served", True, True, False, True),
        ("unknown", True, True, True, False),
        ("not-served", True, False, True, False),
        ("not-served", False, False, False, True),
    ],
)
def test_only_an_app_that_is_known_to_be_served_gets_a_tick(state, required, is_printed, warns, works):
    url = msgspec.convert({"url": "https://web/", "portIndex": 0, "state": state, "required": required}, AppUrl)
    access = AppAccess(urls=(url,))
    assert (bool(list(format_access(access))), bool(format_access_warnings(access))) == (is_printed, warns)
    assert AppReport(id="/web", reached=Reached.DEPLOYED, access=access).works is works


def test_the_clusters_authority_is_not_offered_for_a_name_with_its_own_certificate(tmp_path):
    now = datetime.now(UTC)
    issued = certificates.issue_certificate(certificates.create_ca("test", now), ("shop.example",), now)
    (tmp_path / "shop.pem").write_text("".join(issued.identity))
    settings = "{domains: ['*.example'], certificates: ['file:shop.pem']}"
    _, access = fetch_access(settings, tmp_path, "shop.example", "other.example")
    assert access.curl_command.endswith("https://other.example/")
