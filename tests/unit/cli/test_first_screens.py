"""The screens that a newcomer sees first say what to do, and say it once."""

import pytest

from mesosctl.apps.inspection.access import AppAccess
from mesosctl.cli.output.app_access import format_access
from mesosctl.cli.output.verdict import _describe_consequences
from mesosctl.cli.setup.verify import _print_report
from mesosctl.errors import ExitCode
from mesosctl.model.report import HostFailure
from mesosctl.shared.marathon_model.answers.serving import AppUrl, UrlState
from mesosctl.shared.marathon_model.answers.verdict import Consequences, GainedAndLost
from mesosctl.verify.results import VerifyResult
from tests.helpers.toolkit.fake_hosts import FakeHosts


def test_a_tcp_port_is_not_called_a_url():
    url = AppUrl(url="tcp://h1:10001", port_index=0, state=UrlState.SERVED, public=True)
    assert list(format_access(AppAccess(urls=(url,)))) == [
        "service port: tcp://h1:10001, if the app accepts connections"
    ]


@pytest.mark.parametrize(("vips", "shown"), [((), "web-shop"), (("web.l4lb:80",), "web.l4lb:80")])
def test_only_the_name_to_use_is_announced(vips, shown):
    names = GainedAndLost(("web-shop", "web.shop"), ())
    consequences = Consequences(id="/shop/web", kind="app", action="create", names=names, vips=GainedAndLost(vips, ()))
    ((line, _),) = _describe_consequences(consequences, "will")
    assert line == f"{shown} will resolve"


@pytest.mark.parametrize(("key", "words"), [("secure", "sets this key to `moving`"), ("ingresses", "with `hosts`")])
def test_a_key_is_explained_with_its_pitfall(cli, key, words):
    assert words in " ".join(cli(f"explain {key}").out.split())


def test_no_lab_is_created_for_an_inventory_that_cannot_be_written(cli, monkeypatch):
    monkeypatch.setattr("mesosctl.lab.up", lambda *_: pytest.fail("a lab was created"))
    assert "the folder missing" in cli("lab up --inventory missing/inventory.yaml", ExitCode.USAGE).err


def test_proxy_show_prints_a_shared_failure_once(cli, monkeypatch):
    hosts = FakeHosts(monkeypatch)
    for name in ("m1", "m2", "m3", "a1"):
        hosts[name].is_up = False
    said = cli("proxy show", ExitCode.FAILED).err
    assert "m1-m3, a1: unreachable" in said


def test_verify_prints_a_shared_failure_once(capsys):
    failure = HostFailure(cause="unreachable", message="no route", fix="start it")
    _print_report("demo", [], [VerifyResult(f"h{number}", (), failure) for number in range(50)], verbose=False)
    printed = capsys.readouterr().out
    assert (printed.count("no route"), printed.count("start it")) == (1, 1)
    assert "50 not checked" in printed
