"""What is ordered from an ACME server and when, how failures read, and `ingress.acme` in an inventory."""

import asyncio
import time
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import msgspec
import pytest

from mesosctl.distribution.offline import requirements
from mesosctl.facts import Facts
from mesosctl.inspection.doctor import work_causes
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.inventory.load import read_bytes
from mesosctl.resources.types import Packages
from mesosctl.runtime.ingress import pem
from mesosctl.runtime.ingress.acme.dehydrated import OrderError, may_repeat, parse_failure
from mesosctl.runtime.ingress.acme.renewal import DAY, HOUR, MINUTE, CertificateRenewal
from mesosctl.runtime.ingress.metrics import add_expiries
from mesosctl.runtime.ingress.settings import AcmeSettings, IngressSettings
from mesosctl.runtime.prometheus import Exposition
from mesosctl.security import certificates, vault
from mesosctl.tasks.ingress import acme, service
from mesosctl.tasks.names import service as names_service
from mesosctl.tasks.status import HostStatus

SHOP, DIRECTORY = "shop.example", "https://127.0.0.1:1/dir"
AUTHORITY = certificates.create_ca("test", datetime.now(UTC))
VALIDITY = timedelta(days=800)
LIFETIME = (VALIDITY + certificates.CLOCK_SKEW_ALLOWANCE).total_seconds()


def chain_for(*names, at=None):
    now = datetime.fromtimestamp(at or time.time(), UTC)
    return "".join(certificates.issue_certificate(AUTHORITY, names, now, until=now + VALIDITY).identity)


class Host:
    """An ingress host with a clock and an ACME server that the test controls."""

    def __init__(self, folder):
        self.now, self.server_is_behind, self.errors, self.orders = time.time(), 0, {}, []
        self.settings = IngressSettings(
            marathons=(), work_dir=str(folder), run_dir="", acme=AcmeSettings(directory=DIRECTORY)
        )
        self.restart()

    def restart(self):
        self.renewal = CertificateRenewal(self.settings.acme_dir, self.order, asyncio.Event(), lambda: self.now)

    def configure(self, **changes):
        self.settings = msgspec.structs.replace(
            self.settings, acme=msgspec.structs.replace(self.settings.acme, **changes)
        )

    async def order(self, name, settings, acme):
        self.orders.append(name)
        if name in self.errors:
            raise self.errors[name]
        return chain_for(name, at=self.now - self.server_is_behind)

    def after(self, seconds, names=(SHOP,)):
        """The names that it orders that much later."""

        async def turn():
            self.renewal.select_names(names, self.settings.acme)
            self.renewal.start_orders(self.settings)
            await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True)

        self.now, self.orders = self.now + seconds, []
        asyncio.run(turn())
        return self.orders


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


def test_a_certificate_is_renewed_after_two_thirds_of_its_life_and_not_by_a_restart(host):
    assert host.after(0) == [SHOP]
    host.restart()
    assert host.after(LIFETIME * 2 / 3 - 2 * DAY) == []
    assert host.after(2 * DAY) == [SHOP]
    assert host.after(DAY) == []


def test_the_expiry_is_a_metric_while_the_renewal_does_not_start_or_fails(host):
    def is_exported():
        metrics = Exposition()
        add_expiries(metrics, (), host.renewal)
        return f'name="{SHOP}"' in metrics.text()

    host.after(0)
    host.now += LIFETIME * 0.7
    assert not is_exported()
    host.now += LIFETIME * 0.1
    assert is_exported()

    host.errors[SHOP] = OrderError("validation", "no route")
    host.restart()
    assert host.after(LIFETIME) == [SHOP]
    assert is_exported()
    assert host.after(0, names=()) == []
    assert not is_exported()
    host.errors.clear()
    assert host.after(DAY) == [SHOP]
    assert not is_exported()


def test_failures_stay_below_five_an_hour_across_restarts(host):
    host.errors[SHOP] = OrderError("validation", "no route")
    minutes = []
    for minute in range(150):
        host.restart()
        minutes += [minute] * len(host.after(MINUTE))
    assert minutes == [0, 1, 5, 21, 81, 141]


def test_an_interrupted_order_counts_as_an_attempt(host):
    host.errors[SHOP] = asyncio.CancelledError()
    assert host.after(0) == [SHOP]
    host.restart()
    assert (host.after(1), host.after(MINUTE)) == ([], [SHOP])


def test_the_wait_that_a_server_asks_for_ends_early_only_on_request_or_with_new_settings(host):
    host.errors[SHOP] = OrderError("rate-limit", "too many", retry_after=DAY)
    assert (host.after(0), host.after(DAY - 1), host.after(2)) == ([SHOP], [], [SHOP])
    host.renewal.retry_now()
    assert (host.after(0), host.after(HOUR)) == ([SHOP], [])
    host.configure(email="ops@example.com")
    assert host.after(0) == [SHOP]


def test_a_request_to_retry_is_not_lost_during_an_order(host):
    async def order(name, settings, acme):
        host.orders.append(name)
        host.renewal.retry_now()
        raise OrderError("validation", "no route")

    host.order = order
    host.restart()
    assert host.after(0) == host.after(0) == [SHOP]


@pytest.mark.parametrize("content", ["{", '{"chain": "damaged", "renew_at": 1e12}'])
def test_a_damaged_record_is_not_served_and_is_replaced(host, content):
    host.after(0)
    (host.settings.acme_dir / f"{SHOP}.json").write_text(content)
    host.restart()
    assert host.renewal.select_names([SHOP], host.settings.acme) == {}
    assert host.after(0) == [SHOP]


def test_failing_names_do_not_keep_a_new_one_waiting(host):
    names = [f"bad{number}.example" for number in range(8)]
    host.errors = dict.fromkeys(names, OrderError("validation", "no route"))
    assert host.after(0, names) + host.after(0, names) == names
    assert host.after(HOUR, [*names, SHOP])[0] == SHOP


def test_the_old_certificate_is_served_until_another_server_has_issued_one(host):
    host.after(0)
    before = host.renewal.select_names([SHOP], host.settings.acme)
    host.configure(directory="https://127.0.0.1:2/dir")
    host.errors[SHOP] = OrderError("unreachable", "refused")
    assert host.after(0) == [SHOP]
    assert host.renewal.select_names([SHOP], host.settings.acme) == before != {}
    host.configure(directory=DIRECTORY)
    assert host.after(HOUR) == []
    assert host.renewal.make_status()[0]["failure"] == ""


def test_a_wrong_clock_does_not_use_up_the_rate_limit(host):
    host.server_is_behind = LIFETIME
    assert (host.after(0), host.after(DAY - 1)) == ([SHOP], [])
    assert "clock" in host.renewal.make_status()[0]["reason"]


def test_nothing_is_ordered_that_could_not_be_stored(host):
    host.settings.acme_dir.touch()
    assert host.after(0) == []
    assert host.renewal.make_status()[0]["failure"] == "host"


def test_a_removed_app_keeps_its_certificate_until_it_has_expired(host):
    host.after(0)
    assert host.after(DAY, ()) == host.after(DAY) == []
    host.after(LIFETIME + 7 * DAY, ())
    assert not list(host.settings.acme_dir.iterdir())


def test_certificates_move_with_the_data_directory(host, tmp_path):
    host.after(0)
    host.settings = msgspec.structs.replace(host.settings, work_dir=str(tmp_path / "moved"))
    host.after(0)
    host.restart()
    assert host.after(0) == []
    assert not (tmp_path / "acme").exists()


def test_only_allowed_names_without_a_certificate_of_the_user_are_ordered(host, tmp_path):
    (tmp_path / "own.pem").write_text(chain_for("*.own.example", "exact.example"))
    host.configure(own_certificates=(str(tmp_path / "own.pem"),), domains=("*.example", "shop.test"))
    ordered = ["a.b.own.example", "own.example", "shop.test"]
    others = ["a.own.example", "exact.example", "a.shop.test", "badexample", "example"]
    assert host.after(0, ordered + others) == ordered


@pytest.mark.parametrize(
    "name",
    [
        "web",
        "192.0.2.1",
        "a_b.example",
        "-a.example",
        "../a.example",
        "a.example\n",
        "$(id).example",
        "a." * 120 + "de",
    ],
)
def test_names_that_no_authority_certifies_are_not_ordered(name):
    assert not AcmeSettings(directory=DIRECTORY).allows(name)


def test_a_chain_is_usable_only_with_its_key_and_for_its_name():
    chain = chain_for(SHOP)
    assert pem.is_usable(chain, SHOP)
    assert not pem.is_usable(chain, "other.example")
    assert not pem.is_usable(chain.partition("-----BEGIN PRIVATE")[0] + AUTHORITY.key, SHOP)
    assert not pem.is_usable(AUTHORITY.key, SHOP)


@pytest.mark.parametrize(
    ("messages", "expected"),
    [
        (
            'HTTP/2 429\r\nretry-after: 7200\r\n\r\n{\n "type": "urn:ietf:params:acme:error:rateLimited",\n'
            ' "detail": "too many certificates (5) for \\"a\\"",\n "status": 429\n}',
            ("rate-limit", 'too many certificates (5) for "a"', 7200),
        ),
        (
            'ERROR: Challenge is invalid! (returned: invalid) (result: ["type"]\t"http-01"\n'
            '["error","type"]\t"urn:ietf:params:acme:error:dns"\n'
            '["error","detail"]\t"NXDOMAIN\\nfor a/.well-known/acme-challenge/x-y"\n',
            ("validation", "NXDOMAIN for a/...", 0),
        ),
        ("curl: (7) Failed to connect\nERROR: Problem connecting", ("unreachable", "curl: (7) Failed to connect", 0)),
        ("ERROR: This script requires curl.", ("host", "dehydrated failed: This script requires curl.", 0)),
        ("", ("host", "dehydrated failed: no message", 0)),
    ],
)
def test_the_reason_is_taken_from_the_messages_of_dehydrated(messages, expected):
    error = parse_failure(messages)
    assert (error.kind, str(error), error.retry_after) == expected


@pytest.mark.parametrize("words", [1, 75, 500])
def test_a_long_reason_is_cut_but_keeps_its_link_whole(words):
    link = f"https://portal.example/unpause?jwt={'j' * 600}"
    reason = str(OrderError("rate-limit", f"{'word ' * words}{link} {'more ' * 100}"))
    assert reason.split() == ["word"] * min(words, 80) + [link]
    assert len(str(OrderError("refused", "word " * 500))) == 400


def test_an_unexpected_error_is_reported_and_not_repeated_for_a_day(host):
    host.errors[SHOP] = AttributeError("no such function")
    assert host.after(0) == [SHOP]
    (report,) = host.renewal.make_status()
    assert (report["failure"], report["reason"]) == ("host", "unexpected error: AttributeError('no such function')")
    assert host.after(DAY - HOUR) == []
    assert host.after(2 * HOUR) == [SHOP]


def test_only_a_rejected_nonce_is_repeated_at_once_and_only_once_if_a_certificate_may_have_been_issued():
    early = "urn:ietf:params:acme:error:badNonce"
    late = f" + Requesting certificate...\n{early}"
    assert [may_repeat(runs) for runs in ([early] * 7, [early, late])] == [True, True]
    assert [may_repeat(runs) for runs in ([early] * 8, [late, early, late], [early, "timeout"])] == [False] * 3


def test_doctor_names_the_nearest_expiry_first_and_limits_its_list():
    failed = [
        acme.AcmeCertificate(name=f"{n}.example", until=0, next_order=0, failure="validation", reason=f"\x1b{n}")
        for n in range(5)
    ]
    expiring = replace(failed[0], name=SHOP, until=4102444800, reason="timeout")
    problems = tuple(acme.report_failed_orders([*failed, expiring, replace(expiring, failure="", reason="")]))
    assert [problem.text.partition(";")[0] for problem in problems] == [
        "the certificate for shop.example expires on 2100-01-01 and was not renewed: timeout",
        "no certificate for 0.example: \\x1b0",
        "no certificate for 1.example: \\x1b1",
        "the orders for 3 other names have failed too",
    ]
    status = ClusterStatus(hosts=tuple(HostStatus(host=name, problems=problems[:1]) for name in ("h2", "h3")))
    (cause,) = work_causes.find_failed_acme_orders(status)
    assert (cause.id, cause.hosts) == ("acme", ("h2", "h3"))
    assert "DNS" in cause.fix


def inventory(text, folder, ingresses=2):
    hosts = "".join(f", h{number + 2}: {{roles: [agent, ingress]}}" for number in range(ingresses))
    hosts = "h1: {roles: [zookeeper, master, marathon], zookeeper_id: 1}" + hosts
    return read_bytes(f"{{name: c, secure: true, hosts: {{{hosts}}}, {text}}}".encode(), folder / "inventory.yaml")


@pytest.mark.parametrize(
    ("section", "message"),
    [
        ("{email: ops@example.com}", "lacks the key `accept_terms`"),
        ("{accept_terms: false}", "only if you agree"),
        ("{accept_terms: true, email: 'a\"@example.com'}", "a mail address"),
        ("{accept_terms: true, directory: 'http://127.0.0.1/dir'}", "an https address"),
        ("{accept_terms: true, ca: missing.pem}", "cannot be read"),
    ],
)
def test_a_wrong_section_is_refused(section, message, tmp_path):
    loaded = inventory(f"ingress: {{acme: {section}}}", tmp_path)
    assert loaded.cluster is None
    assert message in str(loaded.problems)


def test_more_ingress_hosts_than_lets_encrypt_serves_in_a_week_get_a_warning(tmp_path):
    for count in (5, 6):
        problems = inventory("ingress: {acme: {accept_terms: true}}", tmp_path, count).problems
        assert ("wait for days" in str(problems)) == (count == 6)


def test_a_host_gets_its_peers_the_proxy_and_both_authorities(tmp_path, monkeypatch):
    monkeypatch.setenv("PASSWORD", "p@ss")
    other = certificates.create_ca("proxy", datetime.now(UTC))
    (tmp_path / "acme.pem").write_text(AUTHORITY.certificate)
    (tmp_path / "proxy.pem").write_text(other.certificate)
    proxy = "proxy: {https: 'http://proxy:3128', username: anna, password: 'env:PASSWORD', ca: proxy.pem}"
    section = f"ingress: {{acme: {{accept_terms: true, directory: '{DIRECTORY}', ca: acme.pem}}}}"
    cluster = inventory(f"{proxy}, {section}", tmp_path).cluster
    facts = Facts(os_id="debian", os_version="12", family="debian", init="systemd", package_manager="apt")
    files = {item.id: item for item in service.resources(cluster, cluster.host("h2"), facts)}
    settings = msgspec.json.decode(files[f"file {service.SETTINGS_FILE}"].content, type=IngressSettings).acme
    assert settings.peers == ("http://h3:80",)
    assert settings.environment["https_proxy"] == "http://anna:p%40ss@proxy:3128/"
    assert settings.authorities.count("BEGIN CERTIFICATE") == 2
    assert settings.own_certificates == (), "the cluster's certificate is only the fallback"
    bundled = requirements.add_required_packages(cluster, requirements.parse_system("debian:12", "x86_64"))
    assert set(bundled.components["Names and ingress"]) == {"haproxy", "dehydrated", "unbound", "iproute2"}


def test_only_ingress_hosts_get_the_acme_client(tmp_path):
    cluster = inventory("names: {enabled: true}, ingress: {acme: {accept_terms: true}}", tmp_path).cluster
    facts = Facts(os_id="rocky", os_version="9.3", family="redhat", init="systemd", package_manager="dnf")

    def packages(component):
        resources = component.resources(cluster, cluster.host("h2"), facts)
        return {name for resource in resources if isinstance(resource, Packages) for name in resource.names}

    assert packages(service) == {"haproxy", "dehydrated"}
    assert "haproxy" in packages(names_service)
    assert "dehydrated" not in packages(names_service)


@pytest.mark.parametrize(("days_left", "is_renewed"), [(certificates.CA_LIFETIME.days, False), (799, True), (-1, True)])
def test_bootstrap_renews_the_certificate_from_the_clusters_authority(days_left, is_renewed, tmp_path):
    cluster = inventory("", tmp_path).cluster
    old = replace(cluster.vault.hosts["ingress@h2"], until=(datetime.now(UTC) + timedelta(days_left)).timestamp())
    renewed = vault.add_missing_secrets(
        replace(cluster.vault, hosts={**cluster.vault.hosts, "ingress@h2": old}), cluster
    )
    (installed,) = service.build_certificate_files(replace(cluster, vault=renewed), cluster.host("h2")).values()
    assert (old.identity.certificate not in installed) == is_renewed
