"""What `proxy set`, `proxy test` and `bootstrap` make of the proxy's answer, on fake hosts."""

import json
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.engine.step import Step
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.proxy import ProxyFiles
from mesosctl.facts.proxy_overrides import CandidateFile, EditNote, OverrideFacts
from mesosctl.inspection import package_sources
from mesosctl.inspection.proxy import proxy_detours, proxy_overrides, proxy_trial
from mesosctl.inventory.load import load_inventory
from mesosctl.model.report import HostFailure, HostReport, Report, StageResult
from mesosctl.operations import workflow
from mesosctl.operations.setup.proxy import STEPS, list_unfinished_hosts
from mesosctl.support.text import host_list
from mesosctl.tasks.common import proxy_url
from tests.helpers.toolkit.fake_hosts import FakeHosts

BLOCK_PAGE = "page 200\ndownload 0 http://mirror.invalid/InRelease page 200"
SOURCE = "source http://mirror.invalid/ http://mirror.invalid/"


class FakeProxy:
    def __init__(self):
        self.answer = "503"
        self.answer_of_previous = "503"
        self.asked_by = []
        self.present_downloads = {}
        """What the host's source does with the present settings, as `ROUTE OUTCOME` by host name."""
        self.compared_on = []

    def ask(self, run, stage, body, *, hosts):
        if "failed_sources=" in body(hosts[0]):
            return {host.name: self.try_present_route(host.name) for host in hosts}
        self.asked_by += [host.name for host in hosts]
        answer = PrintedValues("-")
        is_previous = any(" previous 3128 " in body(host) for host in hosts)
        for line in f"trial 0 {self.answer_of_previous if is_previous else self.answer}".splitlines():
            answer.add_line(f"- {line}")
        return {host.name: answer for host in hosts}

    def try_present_route(self, name):
        self.compared_on.append(name)
        answer = PrintedValues("-")
        if name in self.present_downloads:
            answer.add_line(f"- {SOURCE} {self.present_downloads[name]}")
        return answer


@pytest.fixture
def hosts(monkeypatch):
    return FakeHosts(monkeypatch)


@pytest.fixture
def proxy(cli, hosts, monkeypatch):
    with Path("inventory.yaml").open("a") as inventory:
        inventory.write("proxy: {http: 'http://proxy:3128', username: anna, password: 'env:PHRASE'}\n")
    fake = FakeProxy()
    monkeypatch.setattr(proxy_trial, "ask", fake.ask)
    return fake


def test_a_refused_login_is_tried_once_and_written_only_if_accepted(cli, hosts, proxy):
    proxy.answer = "407 Basic"
    assert "add --accept proxy-login to `mesosctl proxy set`" in cli("proxy set -y", 4).err
    assert (len(proxy.asked_by), hosts.written, hosts.locked) == (1, [], [])
    assert "refused the login of anna" in cli("proxy set -y --accept proxy-login").err
    assert set(hosts.written) == set(hosts)


@pytest.mark.parametrize(("answer", "warning"), [("error refused", "cannot be reached"), ("403", "forbids")])
def test_other_answers_are_warnings(cli, hosts, proxy, answer, warning):
    proxy.answer = answer
    assert cli("proxy set -y").err.count(warning) == 1
    assert set(proxy.asked_by) == set(hosts.written) == set(hosts)


def names():
    return [host.name for host in load_inventory(Path("inventory.yaml")).hosts]


def declared_settings():
    cluster = load_inventory(Path("inventory.yaml"))
    return f'Acquire::http::Proxy "{proxy_url.with_login(cluster.proxy, cluster.proxy.http)}";'


def give_settings(hosts, selected, settings):
    for name in selected:
        hosts[name].facts = replace(hosts[name].facts, proxy_files=ProxyFiles(settings=settings))


@pytest.fixture
def previous(hosts, proxy):
    """The hosts have another proxy."""
    give_settings(hosts, names(), "http_proxy=http://previous:3128/")


@pytest.mark.parametrize("settings", ["export http_proxy=http://anna:newer@proxy:3128/", ""], ids=["other", "none"])
@pytest.mark.parametrize("position", [0, -1])
def test_the_proxy_is_tried_if_any_host_has_other_settings(cli, hosts, proxy, position, settings):
    proxy.answer = "407 Basic"
    give_settings(hosts, names(), declared_settings())
    give_settings(hosts, [names()[position]], settings)

    assert "--accept proxy-login" in cli("bootstrap -y", 4).err
    assert (len(proxy.asked_by), hosts.written) == (1, [])


@pytest.mark.parametrize(
    ("command", "is_new", "answer", "disables"),
    [
        ("proxy set", False, "503", True),
        ("proxy set", False, "error refused", False),
        ("bootstrap", True, "503", True),
        ("bootstrap", False, "503", False),
    ],
)
def test_older_settings_are_disabled_only_after_a_passed_test(cli, hosts, proxy, command, is_new, answer, disables):
    proxy.answer = answer
    give_settings(hosts, names(), declared_settings())
    file = CandidateFile(path="/etc/apt/apt.conf", kinds=("apt",), text='Acquire::http::Proxy "http://old:1";')
    host = hosts[names()[-1]]
    enabled = frozenset() if is_new else frozenset({"mesos-agent"})
    host.facts = replace(host.facts, enabled=enabled, proxy_overrides=OverrideFacts(files=(file,)))

    assert ("disable the older proxy in /etc/apt/apt.conf:1" in cli(f"{command} --dry-run", 2).out) == disables


@pytest.mark.parametrize(("command", "is_new"), [("proxy set", False), ("bootstrap", True), ("bootstrap", False)])
def test_a_tool_that_keeps_another_proxy_is_reported(cli, hosts, proxy, monkeypatch, command, is_new):
    give_settings(hosts, names(), declared_settings())
    hosts["a1"].facts = replace(hosts["a1"].facts, enabled=frozenset() if is_new else frozenset({"mesos-agent"}))
    answer = PrintedValues("-")
    answer.add_line("- tool mvn")
    answer.add_line("- saw maven http://example.com/ connector via old:1")
    monkeypatch.setattr(proxy_detours, "ask", lambda *_: {"a1": answer})

    printed = " ".join("".join(cli(f"{command} -y", 1)).split())
    assert "maven connects to http://example.com/ through old:1" in printed


@pytest.mark.parametrize(("answer", "warns"), [("407 Basic", False), ("error refused", True)])
def test_unset_names_the_proxy_that_comes_back(cli, hosts, proxy, answer, warns):
    proxy.answer_of_previous = answer
    text = 'Acquire::http::Proxy-disabled-by-mesosctl "http://bob:older-secret@previous:3128";'
    note = EditNote(path="/etc/apt/apt.conf", kinds=("apt",), values=())
    file = CandidateFile(path=note.path, kinds=note.kinds, text=text, note=note)
    hosts["a1"].facts = replace(hosts["a1"].facts, proxy_overrides=OverrideFacts(files=(file,)))

    printed = " ".join("".join(cli("proxy unset --dry-run", 2)).split())

    assert "a1 will return to the older proxy http://previous:3128/" in printed
    assert ("delete it from /etc/apt/apt.conf" in printed) is warns
    assert "older-secret" not in printed


def test_an_unchanged_proxy_is_not_tried(cli, hosts, proxy):
    give_settings(hosts, names(), declared_settings())
    cli("bootstrap -y")
    assert proxy.asked_by == []


def test_new_exceptions_are_tried_but_not_refused(cli, hosts, proxy):
    proxy.answer = "407 Basic"
    give_settings(hosts, names(), f"{declared_settings()}\nexport no_proxy=localhost")
    assert "refused the login of anna" in cli("bootstrap -y").err


@pytest.mark.parametrize("command", ["proxy set", "proxy unset"])
def test_a_missed_host_asks_for_a_repetition(cli, hosts, proxy, command):
    missed = names()[-1]
    hosts[missed].is_up = False
    printed = " ".join(cli(f"{command} -y", 1).err.split())
    assert f"warning: {missed} may still have the previous proxy settings" in printed
    assert f"repeat this command: mesosctl {command}" in printed


def test_the_repetition_has_the_url_that_the_inventory_did_not_get(cli, hosts, proxy):
    hosts["a1"].is_up = False
    command = "proxy set http://other:8080 --limit a1"
    assert f"repeat this command: mesosctl {command}" in " ".join(cli(f"{command} -y", 1).err.split())
    assert "other:8080" not in Path("inventory.yaml").read_text()


def test_an_interruption_names_the_hosts_that_have_not_failed_too(cli, hosts, proxy):
    hosts.interrupt_at = 1
    assert f"warning: {host_list(names(), 60)} may still have" in " ".join(cli("proxy set -y", 130).err.split())
    assert "may still have" not in cli("proxy set -y").err


@pytest.mark.parametrize(
    ("reached", "interrupted", "unfinished"), [(1, False, ["a"]), (2, True, ["a"]), (2, False, [])]
)
def test_a_host_is_unfinished_only_if_a_remaining_step_concerns_it(reached, interrupted, unfinished):
    steps = [
        Step(STEPS[0].stage, lambda *_: ["file"]),
        Step(STEPS[1].stage, lambda _, host, __: ["file"] * (host == "a")),
    ]
    context = Mock(cluster=Mock(host=str), facts={"m": Mock(), "a": Mock()})
    stages = [StageResult(stage=step.stage.name) for step in steps]
    reports = {"m": HostReport(host="m", stages=stages[:1]), "a": HostReport(host="a", stages=stages[:reached])}
    report = Report(run_id="r", cluster="c", action="proxy set", hosts=reports, interrupted=interrupted)
    assert list_unfinished_hosts(Mock(steps=steps, changes=[Mock(context=context)]), report) == unfinished


@pytest.mark.usefixtures("previous")
@pytest.mark.parametrize("command", ["proxy set", "bootstrap"])
@pytest.mark.parametrize(
    ("answer", "id"),
    [
        ("error refused", "proxy-unreachable"),
        ("407 Basic", "proxy-login"),
        ("407 Negotiate", "proxy-login"),
        ("plain", "proxy-scheme"),
        (BLOCK_PAGE, "proxy-blocked"),
    ],
)
def test_a_working_proxy_is_kept_until_accepted(cli, hosts, proxy, command, answer, id):
    proxy.answer = answer
    assert f"--accept {id}" in cli(f"{command} -y", 4).err
    assert hosts.written == []
    cli(f"{command} -y --accept {id}")
    assert set(hosts.written) == set(hosts)


@pytest.mark.parametrize("answer", ["407 Basic", "407 Negotiate", BLOCK_PAGE])
def test_an_unchanged_proxy_that_fails_is_only_a_warning(cli, hosts, proxy, answer):
    proxy.answer = answer
    give_settings(hosts, names(), declared_settings())
    assert "(http://proxy:3128/)" in cli("proxy set -y").err


@pytest.mark.parametrize("command", ["proxy set", "bootstrap"])
@pytest.mark.parametrize(("answer", "id"), [("503", "proxy-blocked"), ("error refused", "proxy-unreachable")])
def test_one_host_that_would_lose_a_source_stops_the_change(cli, hosts, proxy, command, answer, id):
    proxy.answer = f"{answer}\n{SOURCE} http://proxy:3128/ error failed"
    proxy.present_downloads = {names()[-1]: "direct ok"}
    printed = cli(f"{command} -y", 4).err
    assert f"- {names()[-1]}: " in printed
    assert f"--accept {id}" in printed
    assert hosts.written == []

    cli(f"{command} -y --accept {id}")
    assert set(hosts.written) == set(hosts)


def test_a_site_without_internet_only_gets_a_warning(cli, proxy):
    proxy.answer = f"503\n{SOURCE} http://proxy:3128/ status 503"
    proxy.present_downloads = dict.fromkeys(names(), "direct error no route")
    assert "the proxy delivers no package source" in cli("proxy set -y").err


@pytest.mark.parametrize(("outcome", "comparisons"), [("ok", 0), ("status 503", 1)])
def test_an_expired_password_is_not_tried_from_every_host(cli, proxy, outcome, comparisons):
    proxy.answer = f"503\n{SOURCE} http://proxy:3128/ {outcome}"
    proxy.present_downloads = dict.fromkeys(names(), "http://previous:3128/ status 407")
    cli("proxy set -y")
    assert len(proxy.compared_on) == comparisons


@pytest.mark.parametrize(("new_route", "code"), [("bypass", 4), ("http://proxy:3128/", 0)])
def test_new_exceptions_are_refused_only_for_the_losses_that_they_cause(cli, hosts, proxy, new_route, code):
    give_settings(hosts, names(), f"{declared_settings()}\nexport no_proxy=localhost")
    proxy.answer = f"503\n{SOURCE} {new_route} error failed"
    proxy.present_downloads = dict.fromkeys(names(), "http://previous:3128/ ok")
    assert ("remove this server from no_proxy" in cli("bootstrap -y", code).err) is bool(code)


def test_turning_on_the_proxy_for_apt_is_a_change(cli, hosts, proxy):
    give_settings(hosts, names(), declared_settings().replace("Acquire::http::Proxy ", "export http_proxy="))
    proxy.answer = f"403\n{SOURCE} http://proxy:3128/ status 403"
    proxy.present_downloads = dict.fromkeys(names(), "direct ok")
    assert "[proxy-blocked]" in cli("bootstrap -y", 4).err


def test_a_failed_download_is_only_a_warning(cli, proxy):
    proxy.answer = "503\ndownload 0 http://mirror.invalid/InRelease status 503"
    assert "it was not shown that it delivers" in " ".join(cli("proxy set -y").err.split())


@pytest.mark.usefixtures("previous")
@pytest.mark.parametrize("previous_answer", ["error refused", "407 Negotiate"])
def test_a_dead_proxy_may_replace_one_that_does_not_work(cli, proxy, previous_answer):
    proxy.answer, proxy.answer_of_previous = "error refused", previous_answer
    assert "cannot be reached" in cli("bootstrap -y").err


def test_only_a_change_needs_confirmation(cli, hosts, proxy):
    cli("proxy set", 64)
    assert hosts.written == []
    cli("proxy set -y")
    assert "nothing to change" in cli("proxy set").out


@pytest.mark.parametrize(
    ("answer", "result", "code"),
    [
        ("503", "accepted", 0),
        ("401", "login-refused", 1),
        ("error refused", "unreachable", 1),
        ("407 NTLM", "login-unsupported", 1),
        ("plain", "wrong-scheme", 1),
        (BLOCK_PAGE, "blocked", 1),
        (f"403\n{SOURCE} http://proxy:3128/ status 403", "undelivered", 1),
    ],
)
def test_proxy_test_reports_the_trial(cli, proxy, answer, result, code):
    proxy.answer = answer
    trials = json.loads(cli("proxy test -o json", code).out)["trials"]
    assert {trial["result"] for of_host in trials.values() for trial in of_host} == {result}


@pytest.mark.parametrize(("answer", "is_blamed"), [("407 Basic", True), ("503", False)])
def test_a_failed_download_is_blamed_on_a_refused_login(cli, hosts, proxy, monkeypatch, answer, is_blamed):
    def fail(run, *_, **__):
        run.fail(run.hosts[0], "packages", HostFailure(cause="package-download", message="401 Unauthorized"))

    monkeypatch.setattr(workflow, "run_steps", fail)
    give_settings(hosts, names(), declared_settings())
    proxy.answer = answer
    printed = cli("bootstrap -y", 1)
    assert ("the proxy refused the login" in printed.out + printed.err) is is_blamed


def test_unset_says_that_bootstrap_would_set_the_proxy_again(cli, proxy):
    assert "inventory.yaml still declares the proxy" in cli("proxy unset -y").err


@pytest.mark.usefixtures("hosts")
def test_unset_has_no_advice_once_the_inventory_has_no_proxy(cli):
    assert "still declares" not in cli("proxy unset -y").err


def test_a_pac_file_is_refused_with_what_to_give_instead(cli, proxy):
    assert "the proxy that the file names" in cli("proxy set http://proxy/a.pac", 64).err


@pytest.mark.parametrize(("answer", "downloads"), [("407 Basic", False), ("503", True)])
def test_check_downloads_nothing_after_a_refused_login(cli, hosts, proxy, monkeypatch, answer, downloads):
    query = Mock(wraps=package_sources.run_query)
    monkeypatch.setattr(package_sources, "run_query", query)
    monkeypatch.setattr("mesosctl.operations.setup.preflight.add_source_facts", package_sources.add_source_facts)
    monkeypatch.setattr(proxy_overrides, "gather", lambda _: {})
    proxy.answer = answer
    cli("check")

    assert len(proxy.asked_by) == (len(names()) if downloads else 1)
    assert len(query.call_args_list) == (len(names()) if downloads else 0)


def test_the_advice_for_a_plain_port_keeps_the_login(cli, proxy):
    proxy.answer = "plain"
    assert "run: mesosctl proxy set http://other:8080/" in " ".join(
        cli("proxy set https://other:8080 -y", 4).err.split()
    )

    path = Path("inventory.yaml")
    path.write_text(path.read_text().replace("http: 'http://proxy:3128'", "http: 'https://p:1', https: 'https://p:1'"))
    printed = " ".join(cli("proxy set -y", 4).err.split())
    assert "write `http: http://p:1/` and `https: http://p:1/` under `proxy`, and keep the user name" in printed
    assert "`proxy: " not in printed


def test_plan_points_to_the_keys_when_a_shared_file_of_an_installed_host_has_drifted(cli, hosts, proxy):
    page = "docs/reference/host-changes.md#files-that-other-programs-manage"
    assert page not in cli("plan", 2).out
    cli("bootstrap -y")

    host = hosts[names()[-1]]
    host.facts = replace(host.facts, enabled=frozenset({"mesos-agent"}))
    del host.resources["file /etc/profile.d/proxy.sh"]
    assert page in cli("plan", 2).out
