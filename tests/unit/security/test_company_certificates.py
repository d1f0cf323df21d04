"""Certificates from a company's CA: `browser_certificate`, `mesos.tls`, and a keystore for Marathon."""

import base64
import ssl
import subprocess
from contextlib import suppress
from dataclasses import replace
from importlib.resources import files
from pathlib import Path

import pytest
import yaml

from mesosctl.clients import endpoints
from mesosctl.facts import make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.facts.tls import TlsFacts
from mesosctl.inspection.check.security import check_security
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Role
from mesosctl.resources.types import File, FileReverted
from mesosctl.runtime.marathon.browser_certificate import BrowserCertificate
from mesosctl.runtime.tls import load_server_tls
from mesosctl.security.handshake import try_handshake
from mesosctl.settings.problem import InvalidInventory
from mesosctl.shared.keystore import create_server_context
from mesosctl.tasks.marathon import browser_certificate, configuration, own_keystore
from mesosctl.tasks.mesos import configuration as mesos
from mesosctl.tasks.monitoring import access, certificate_expiry
from mesosctl.tasks.safety_checks import own_certificates
from mesosctl.tasks.safety_checks.check import SurveyedRun
from tests.helpers.sites.company_ca import CompanyCa

CA, OTHER_CA = CompanyCa(), CompanyCa("Other")
NAME, ADDRESS = "cluster.example.com", "m1.example.com"
HOST = {"address": ADDRESS, "roles": ["zookeeper", "master", "marathon", "agent", "monitoring"], "zookeeper_id": 1}
KEYSTORE = {"ssl_keystore_path": "/etc/own.p12", "ssl_keystore_password": "right-password"}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)


def load(**keys):
    Path("inventory.yaml").write_text(yaml.safe_dump({"name": "demo", "secure": True, "hosts": {"m1": HOST}} | keys))
    return load_inventory(Path("inventory.yaml"))


def load_with_browser_certificate(pem, **keys):
    Path("cluster.pem").write_text(pem)
    hosts = ["Cluster.example.com:8080", ADDRESS, "a.b.example.com", "example.com", "192.0.2.1"]
    return load(**{"browser_hosts": hosts, "browser_certificate": "file:cluster.pem"} | keys)


def load_with_tls(issued, ca=CA.root, **keys):
    for name, text in {"m1.pem": issued.chain, "m1.key": issued.key, "ca.pem": ca}.items():
        Path(name).write_text(text)
    tls = {"certificate": "{host}.pem", "key": "{host}.key", "ca": "ca.pem" if ca else None}
    return load(secure=False, mesos={"tls": tls}, **keys)


def make_facts(flags=None, present=None, **tls):
    installed = MesosFacts(
        marathon=ServiceConfiguration(started=True, flags=flags or {}), preinstalled_runtimes=present or {}
    )
    return replace(make_typical_facts("debian"), mesos=installed, tls=TlsFacts(**tls))


def make_keystore_facts(issued, password="right-password", **fields):
    return make_facts(keystore=base64.b64encode(issued.to_keystore(password)).decode(), **fields)


def list_refusals(cluster, facts, **options):
    survey = SurveyedRun(cluster=cluster, hosts=cluster.hosts, facts={"m1": facts}, **options)
    return list(own_certificates.find_refusals(survey))


def assert_only_warns(cluster, facts):
    assert list_refusals(cluster, facts) == []
    assert len(own_certificates.find_warnings(cluster, {"m1": facts})) == 1


def format_host_file(issued):
    return browser_certificate.format_file(load_with_browser_certificate(issued.pem))


def test_marathon_follows_the_file_and_keeps_its_own_certificate_for_other_names():
    internal_ca, file = CompanyCa("Cluster"), Path("browser.pem")
    internal = internal_ca.issue(NAME, ADDRESS, "192.0.2.1", "a.b.example.com")
    server = create_server_context(internal.private_key, internal.chain.encode())
    server.sni_callback = BrowserCertificate(str(file), {}).select

    def find_issuer(name):
        return next(ca for ca in (CA, OTHER_CA, internal_ca) if not try_handshake(server, name=name, trusted=ca.root))

    for content, issuer in (
        (format_host_file(CA.issue("*.example.com")), CA),
        (f"names: {NAME}\ndamaged", CA),
        (format_host_file(OTHER_CA.issue(NAME, ADDRESS)), OTHER_CA),
    ):
        file.write_text(content)
        assert find_issuer(NAME.upper()) is issuer
        assert set(map(find_issuer, (ADDRESS, "192.0.2.1", "a.b.example.com"))) == {internal_ca}

    file.unlink()
    assert find_issuer(NAME) is internal_ca


def test_a_file_from_windows_with_the_key_first_works():
    issued = CA.issue(NAME)
    text = f"\ufeff{issued.key}Bag Attributes: Müller\n{issued.chain}{CA.root}".replace("\n", "\r\n")
    cluster = load_with_browser_certificate(text)
    assert list_refusals(cluster, make_facts()) == []

    Path("browser.pem").write_text(browser_certificate.format_file(cluster))
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.sni_callback = BrowserCertificate("browser.pem", {}).select
    assert try_handshake(server, name=NAME, trusted=CA.root) == ""


def test_the_inventory_refuses_a_file_that_is_of_no_use():
    for pem, keys, message in (
        (CA.issue(ADDRESS, "192.0.2.1", "other.example.com").pem, {}, "`browser_hosts` has"),
        (CA.issue(NAME).pem + CA.issue(NAME).pem, {}, "two certificates"),
        (access.make_gossip_identity(load()), {"browser_hosts": [access.GOSSIP_NAME]}, "type of key"),
        (CA.issue(NAME).chain, {}, "has no key"),
        (CA.issue(NAME).pem, {"secure": False}, "needs a secured cluster"),
    ):
        with pytest.raises(InvalidInventory) as refusal:
            load_with_browser_certificate(pem, **keys)
        assert message in str(refusal.value.problems)


def test_the_key_is_secret_and_only_on_marathons_hosts():
    cluster = load_with_browser_certificate(CA.issue(NAME).pem)
    path, host = browser_certificate.get_path(cluster), cluster.hosts[0]
    [file] = [item for item in configuration.resources(cluster, host, make_facts()) if item.id == f"file {path}"]
    assert isinstance(file, File)
    assert (file.mode, file.secret, file.notify) == ("0600", True, ())
    assert cluster.browser_certificate in cluster.list_secrets()

    agent = replace(host, roles=frozenset({Role.AGENT}))
    assert FileReverted(path=path) in configuration.resources(cluster, agent, make_facts())
    assert FileReverted(path=path) in configuration.resources(load(), host, make_facts())


def test_only_a_change_of_issuer_is_announced():
    first, renewed, other = (format_host_file(ca.issue(NAME)) for ca in (CA, CA, OTHER_CA))
    cluster = load()
    assert list(browser_certificate.describe_issuer_changes(cluster, [(first, renewed), ("", "")])) == []
    for change, issuer in ((("", first), "CN=Example"), ((first, other), "CN=Other"), ((first, ""), "the cluster's")):
        [line] = browser_certificate.describe_issuer_changes(cluster, [change] * 3)
        assert f"{NAME} will come from {issuer}" in line


@pytest.mark.parametrize("flaw", [{"days": -1}, {"starts_in_days": 1}, {"for_servers": False}])
def test_a_bad_browser_certificate_is_refused_unless_it_is_installed(flaw):
    cluster = load_with_browser_certificate(CA.issue(NAME, **flaw).pem)
    assert [refusal.id for refusal in list_refusals(cluster, make_facts())] == ["certificate-rejected"]
    assert_only_warns(cluster, make_facts(browser_file=browser_certificate.format_file(cluster)))


@pytest.mark.parametrize("has_root", [False, True])
@pytest.mark.parametrize(("days", "refusals"), [(-1, 1), (100, 0)])
def test_an_expired_upper_ca_is_refused(days, refusals, has_root):
    ca = CompanyCa(has_policy_ca=True, policy_days=days)
    cluster = load_with_browser_certificate(ca.issue(NAME).pem + ca.root * has_root)
    texts = [refusal.text for refusal in list_refusals(cluster, make_facts())]
    assert ["CN=Example Policy was valid until" in text for text in texts] == [True] * refusals


@pytest.mark.parametrize("name", [ADDRESS, NAME])
def test_both_names_have_the_same_ciphers_and_accept_the_same_clients(name):
    allowed, forbidden = "ECDHE-ECDSA-AES256-GCM-SHA384", "ECDHE-ECDSA-AES128-GCM-SHA256"
    Path("browser.pem").write_text(format_host_file(CA.issue(NAME)))
    Path("own.pem").write_text(CA.issue(ADDRESS).pem)
    Path("ca.pem").write_text(CA.root)
    settings = {"ENABLED": "1", "CERT_FILE": "own.pem", "KEY_FILE": "own.pem", "CA_FILE": "ca.pem"}
    settings |= {"CIPHERS": allowed, "REQUIRE_CLIENT_CERT": "1", "ENABLE_TLS_V1_3": "0"}
    environment = {f"LIBPROCESS_SSL_{key}": value for key, value in settings.items()}
    server = load_server_tls(environment).server
    server.sni_callback = BrowserCertificate("browser.pem", environment).select

    def connect(cipher, ca):
        Path("client.pem").write_text(ca.issue("client", for_servers=False).pem)
        client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        client.load_verify_locations("ca.pem")
        client.load_cert_chain("client.pem")
        client.set_ciphers(cipher)
        up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
        sides = client.wrap_bio(down, up, server_hostname=name), server.wrap_bio(up, down, server_side=True)
        for side in sides * 3:
            with suppress(ssl.SSLWantReadError):
                side.do_handshake()
        return sides[1].getpeercert()

    assert connect(allowed, CA)
    with pytest.raises(ssl.SSLError, match="NO_SHARED_CIPHER"):
        connect(forbidden, CA)
    with pytest.raises(ssl.SSLCertVerificationError):
        connect(allowed, OTHER_CA)


def test_the_advertised_url_has_marathons_port():
    for entries in ([NAME], [f"{NAME}:5050", f"{NAME}:8080"]):
        cluster = load_with_browser_certificate(CA.issue(NAME).pem, browser_hosts=entries)
        assert browser_certificate.describe_url(cluster).startswith(f"https://{NAME}:8080")


@pytest.mark.parametrize("ca", [CA, CompanyCa(has_policy_ca=True)])
def test_a_renewal_must_keep_the_intermediates(ca):
    facts = make_facts(browser_file=format_host_file(ca.issue(NAME)) + ca.root)
    assert list_refusals(load_with_browser_certificate(ca.issue(NAME).pem), facts) == []
    [refusal] = list_refusals(load_with_browser_certificate(ca.issue(NAME).drop_intermediate().pem), facts)
    assert "lacks the intermediate" in refusal.text
    assert list_refusals(load_with_browser_certificate(OTHER_CA.issue(NAME).drop_intermediate().pem), facts) == []


@pytest.mark.parametrize(("days", "warnings"), [(60, 0), (20, 1)])
def test_a_browser_certificate_is_reported_three_weeks_ahead(days, warnings):
    cluster = load_with_browser_certificate(CA.issue(NAME, days=days).pem)
    expiries = certificate_expiry.list_declared_expiries(cluster, cluster.hosts[0], None)
    problems = certificate_expiry.report_expiring_certificates(cluster, {"m1": expiries})
    assert ["browser_certificate" in problem.fix for problem in problems] == [True] * warnings


def test_a_marathon_that_stays_must_have_the_feature():
    cluster = load_with_browser_certificate(CA.issue(NAME).pem)
    assert list_refusals(cluster, make_facts(), installs_software=False)[0].id == "browser-certificate"
    assert list_refusals(cluster, make_facts(supports_browser_certificate=True), installs_software=False) == []

    preinstalled = replace(cluster, distribution="preinstalled")
    assert list_refusals(preinstalled, make_facts(present={"marathon": "apache"}))[0].id == "browser-certificate"
    assert list_refusals(preinstalled, make_facts()) == []


BAD_CERTIFICATES = {
    "unable to get local issuer": CA.issue(ADDRESS).drop_intermediate(),
    "issuer certificate": OTHER_CA.issue(ADDRESS),
    "not valid for": CA.issue(NAME),
    f"has expired (CN={ADDRESS} was valid until": CA.issue(ADDRESS, days=-1),
    "not yet valid": CA.issue(ADDRESS, starts_in_days=1),
    "purpose": CA.issue(ADDRESS, for_servers=False),
    "does not belong": CA.issue(ADDRESS)._replace(private_key=CA.issue(ADDRESS).private_key),
}


@pytest.mark.parametrize("reason", BAD_CERTIFICATES)
def test_a_bad_certificate_of_mesos_is_refused_unless_it_is_installed(reason):
    cluster = load_with_tls(BAD_CERTIFICATES[reason])
    [refusal] = list_refusals(cluster, make_facts())
    assert reason in refusal.text

    Path("host").mkdir()
    for item in mesos.resources(cluster, cluster.hosts[0], make_facts()):
        if isinstance(item, File):
            Path("host", Path(item.path).name).write_text(item.content)
    script = 'note() { echo "$2"; }; tls_own=1 _conf=host\n' + files("mesosctl").joinpath("facts/tls.sh").read_text()
    assert_only_warns(cluster, make_facts(mesos_digest=subprocess.check_output(["sh", "-c", script], text=True)[:64]))


def test_good_certificates_of_mesos_pass():
    issued = CA.issue("*.example.com")
    issuing_ca = issued._replace(certificates=issued.certificates[1:]).chain
    bare = issued.drop_intermediate()
    for certificate, ca in ((issued, OTHER_CA.root + CA.root), (bare, issuing_ca), (CA.issue(NAME), "")):
        assert list_refusals(load_with_tls(certificate, ca), make_facts()) == []


def test_a_foreign_keystore_is_refused_in_a_secured_cluster_unless_it_is_installed():
    cluster = load(marathon={"flags": KEYSTORE})
    [refusal] = list_refusals(cluster, make_keystore_facts(CA.issue(ADDRESS)))
    assert "browser_certificate" in refusal.fix
    assert_only_warns(cluster, make_keystore_facts(CA.issue(ADDRESS), flags=KEYSTORE))


def test_a_keystore_is_verified_only_if_the_clusters_clients_use_it():
    foreign = make_keystore_facts(OTHER_CA.issue(NAME))
    cluster = load_with_tls(CA.issue(ADDRESS), marathon={"flags": KEYSTORE})
    assert list_refusals(cluster, foreign) == []
    assert "password" in list_refusals(cluster, make_keystore_facts(CA.issue(NAME), "wrong"))[0].text
    assert "missing" in list_refusals(cluster, make_facts())[0].text

    cluster = load_with_tls(CA.issue(ADDRESS), marathon={"flags": KEYSTORE | {"disable_http": ""}})
    good = make_keystore_facts(CA.issue(ADDRESS))
    assert list_refusals(cluster, good) == []
    stamp = own_keystore.build_stamp_file(cluster, cluster.hosts[0], good)
    assert isinstance(stamp, File)
    replaced = make_keystore_facts(OTHER_CA.issue(ADDRESS), flags=KEYSTORE, keystore_stamp=stamp.content.strip())
    assert len(list_refusals(cluster, replaced)) == 1


def test_open_monitoring_is_reported():
    protected, own = [make_facts(protects_monitoring=True)], load_with_tls(CA.issue(ADDRESS))
    assert access.loses_protection(own, protected)
    assert access.loses_protection(load(hardening={"protect_monitoring": False}), protected)
    assert not access.loses_protection(load(hardening={"protect_monitoring": True}), protected)
    assert not access.loses_protection(own, [make_facts()])
    assert ["Prometheus" in warning.text for warning in check_security(own, {})] == [True]


def test_mesosctl_logs_in_as_an_operator_wherever_that_is_listed():
    credentials = {name: f"secret-of-{name}" for name in ("agent", "marathon", "ops")}
    authentication = {"credentials": credentials, "agents": "agent", "marathon": "marathon"}
    login = endpoints.find_login(load(secure=False, mesos={"authentication": authentication}), Role.MASTER)
    assert login
    assert login.user == "ops"
