"""What the check of package sources asks a host, and how it judges the answer."""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.docker import DockerFacts
from mesosctl.facts.package_sources import SourceFacts, SourceResult
from mesosctl.facts.proxy_overrides import CandidateFile, OverrideFacts
from mesosctl.inspection.check.all_checks import run_all_checks
from mesosctl.inspection.package_sources import build_variables, parse_answer
from mesosctl.model import Cluster, DockerSettings, Host, Proxy, ProxyUrl, Role, Secret
from mesosctl.problems import Problem, Severity

HOST = Host(name="h", address="10.0.0.1", roles=frozenset({Role.ZOOKEEPER, Role.MASTER, Role.AGENT}), zookeeper_id=1)
CLUSTER = Cluster(name="c", hosts=(HOST,), path=Path("inventory.yaml"), state_dir=Path("state"))
DEBIAN = make_typical_facts("debian")
ROCKY_10 = replace(make_typical_facts("redhat"), kernel="6.12.0-55.el10.x86_64", architecture="x86_64")
MODULES = "kernel-modules-extra-6.12.0-55.el10"

MIRROR = SourceResult(address="http://mirror.example/debian")
DEAD = SourceResult(address="http://vendor.example/apt", error="404 Not Found")
DISC = SourceResult(address="cdrom://[Debian 12 - Official DVD]", place="/etc/apt/sources.list:1", error="no disc")


def judge(sources: SourceFacts, facts: Facts = DEBIAN) -> list[Problem]:
    results = run_all_checks(CLUSTER, {HOST.name: replace(facts, sources=sources)}, {})
    return [result for result in results if result.id == "package-source"]


@pytest.mark.parametrize(
    ("sources", "severities"),
    [
        (SourceFacts(own=(MIRROR,)), [Severity.OK]),
        (SourceFacts(own=(MIRROR, DEAD, DEAD)), [Severity.WARNING]),
        (SourceFacts(own=(MIRROR, DEAD), unavailable_packages=("socat", "haproxy")), [Severity.ERROR] * 2),
        (SourceFacts(own=(DISC,), unavailable_packages=("socat",)), [Severity.ERROR]),
        (SourceFacts(own=(DEAD,)), [Severity.ERROR]),
        (SourceFacts(own=(MIRROR,), added=(DEAD,)), [Severity.ERROR]),
        (SourceFacts(error="Malformed entry"), [Severity.ERROR]),
    ],
)
def test_a_broken_source_is_an_error_only_if_it_may_be_needed(sources: SourceFacts, severities: list[Severity]) -> None:
    assert [result.severity for result in judge(sources)] == severities


def test_a_disc_gets_one_warning_with_its_file_and_line() -> None:
    (result,) = judge(SourceFacts(own=(DISC, MIRROR)))
    assert (result.severity, result.text.split()[0]) == (Severity.WARNING, "/etc/apt/sources.list:1")


def test_a_dead_port_is_blamed_for_the_other_sources_of_its_server() -> None:
    dead = SourceResult(address="http://m:81", place="list:2", error="Could not connect to m:81 (127.0.0.1).")
    results = judge(SourceFacts(own=(dead, SourceResult(address="http://m", error="Could not resolve 'm'"))))
    assert [result.text.split()[0] for result in results if "remove http://m:81 (list:2)" in result.fix] == ["http://m"]


def test_the_proxy_is_not_blamed_for_a_source_with_an_exception() -> None:
    proxied = replace(CLUSTER, proxy=Proxy(http=ProxyUrl("http", "proxy", 8080)))
    file = CandidateFile(
        path="/etc/apt/apt.conf", kinds=("apt",), text='Acquire::http::Proxy::vendor.example "DIRECT";'
    )
    facts = replace(DEBIAN, sources=SourceFacts(own=(DEAD,)), proxy_overrides=OverrideFacts(files=(file,)))
    texts = [result.text for result in run_all_checks(proxied, {HOST.name: facts}, {})]
    assert f"{DEAD.address} cannot be downloaded: {DEAD.error}" in texts


def test_a_kernel_whose_modules_are_gone_must_be_updated() -> None:
    assert build_variables(CLUSTER, HOST, ROCKY_10)["uncertain_names"] == MODULES
    (result,) = judge(SourceFacts(own=(MIRROR,), unavailable_packages=(MODULES,)), ROCKY_10)
    assert (result.severity, result.fix) == (Severity.ERROR, "update the kernel (dnf update), and reboot")


def test_an_existing_engine_needs_neither_modules_nor_a_repository() -> None:
    variables = build_variables(CLUSTER, HOST, replace(ROCKY_10, docker_engine=DockerFacts(path="/usr/bin/dockerd")))
    assert variables["uncertain_names"] == variables["added_source"] == ""


@pytest.mark.parametrize(
    ("source", "facts", "is_added"), [("docker", DEBIAN, True), ("auto", DEBIAN, False), ("auto", ROCKY_10, True)]
)
def test_dockers_repository_is_tried_in_place_of_its_packages(source: str, facts: Facts, is_added: bool) -> None:
    variables = build_variables(replace(CLUSTER, docker=DockerSettings(source=source)), HOST, facts)
    assert bool(variables["added_source"]) == is_added
    assert ("docker" in variables["names"]) != is_added


def test_the_declared_proxy_replaces_older_ones_only_on_a_new_host() -> None:
    proxy = Proxy(http=ProxyUrl("http", "proxy", 8080), username="joe", password=Secret("env:P", "p w"))
    proxied = replace(CLUSTER, proxy=proxy)
    variables = build_variables(proxied, HOST, DEBIAN)

    assert 'Acquire::http::Proxy "http://joe:p%20w@proxy:8080/";' in variables["apt_conf"]
    assert variables["replaces_proxy"]
    assert not build_variables(proxied, HOST, replace(DEBIAN, enabled=frozenset({"zookeeper"})))["replaces_proxy"]
    assert not build_variables(CLUSTER, HOST, DEBIAN)["replaces_proxy"]


@pytest.mark.parametrize(
    ("address", "output", "error"),
    [
        ("http://v", "Ign:1 http://v stable InRelease\nGet:2 http://v stable Release [1 B]", ""),
        ("http://v", "Err:1 http://v stable Release\n  404  Not Found [IP: 127.0.0.1 80]", "404 Not Found"),
        ("http://v", "Err:1 http://v stable-updates Release\n  404  Not Found", ""),
        ("http://v", "E: The repository 'http://v stable Release' is not signed.", "it is not signed"),
        (
            "http://v",
            "Err:1 http://v stable InRelease\n  Clearsigned file isn't valid, got 'NOSPLIT'",
            "this is not a package index, but probably a proxy's block page",
        ),
        ("file:/v", "Err:1 file:/v stable/main Packages\n  blank\nGet:1 file:/v stable/main Packages", ""),
        ("mirror+file:/etc/apt/list", "Err:1 http://v stable InRelease\n  refused", "refused"),
    ],
)
def test_apts_failures_are_matched_with_its_sources(address: str, output: str, error: str) -> None:
    answer = PrintedValues("N")
    answer.add_line(f"N apt_source list:1|{address}|stable")
    for line in output.splitlines():
        answer.add_line(f"N apt_update {line}")
    assert parse_answer(answer) == SourceFacts(own=(SourceResult(address=address, place="list:1", error=error),))


@pytest.mark.parametrize(
    ("lines", "severity"),
    [
        (["unavailable dehydrated"], Severity.ERROR),
        (["unavailable dehydrated", "source_package epel-release"], Severity.OK),
        (["unavailable dehydrated", "source_package company-repo"], Severity.WARNING),
        (["source_package company-repo"], Severity.OK),
        ([f"unavailable {MODULES}", "source_package epel-release"], Severity.ERROR),
    ],
)
def test_the_acme_client_may_come_from_a_repository_that_will_be_added(lines: list[str], severity: Severity) -> None:
    answer = PrintedValues("n")
    for line in lines:
        answer.add_line(f"n {line}")
    assert [result.severity for result in judge(replace(parse_answer(answer), own=(MIRROR,)), ROCKY_10)] == [severity]
