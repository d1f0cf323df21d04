"""An inventory that does not mention SELinux turns it on nowhere."""

import subprocess
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from mesosctl.facts import Facts, make_typical_facts
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Cluster, SelinuxMode
from mesosctl.operations.setup.selinux import with_selinux_mode
from mesosctl.tasks import selinux
from mesosctl.transport import Completed
from mesosctl.transport.ssh import SshTransport
from mesosctl.verify import run as verify
from mesosctl.verify.results import FAILED, NOT_APPLICABLE, VerifyResult, list_outcomes

NOW, CONFIG = "SELinux permissive now", "setting SELINUX in /etc/selinux/config"


@pytest.fixture
def cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    monkeypatch.setenv("MESOSCTL_STATE", str(tmp_path))
    (tmp_path / "i.yaml").write_text("masters: 192.0.2.1\n")
    return load_inventory(tmp_path / "i.yaml", require_secrets=False)


def facts(now: str, configured: str) -> Facts:
    return replace(make_typical_facts("redhat"), selinux=now, selinux_config=configured)


def changed(cluster: Cluster, now: str, configured: str) -> list[str]:
    return [item.id for item in selinux.resources(cluster, cluster.hosts[0], facts(now, configured))]


def verified(cluster: Cluster, now: str, configured: str, monkeypatch: pytest.MonkeyPatch) -> set[tuple[str, str]]:
    """The statuses and messages of `verify` for a host whose two files are in the inventory's folder."""
    config, enforce = cluster.path.with_name("config"), cluster.path.with_name(now)
    config.write_text(f"SELINUX={configured}\n")
    if now == "enforcing":
        enforce.write_text("1")

    def run(program: str, on_line: Callable[[str], None], *, timeout: float) -> Completed:
        local = program.replace(selinux.CONFIG, str(config)).replace("/sys/fs/selinux/enforce", str(enforce))
        done = subprocess.run(["sh"], input=local, capture_output=True, text=True, check=False)
        for line in done.stdout.splitlines():
            on_line(line)
        return Completed(done.returncode, done.stderr)

    monkeypatch.setattr(SshTransport, "connect", lambda *_: SimpleNamespace(run=run))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    results: list[VerifyResult] = []
    verify.run(cluster, verify.Selection(cluster.hosts, None, "test_selinux"), parallel=1, tell=results.append)
    return {(outcome.status, outcome.message) for outcome in list_outcomes(results)}


@pytest.mark.parametrize(
    ("now", "configured", "expected"),
    [
        ("disabled", "disabled", []),
        pytest.param("disabled", "enforcing", [], id="disabled by the kernel's argument"),
        pytest.param("disabled", "permissive", [], id="switched by 0.5.0, and not rebooted"),
        pytest.param("enforcing", "disabled", [NOW], id="disabled by hand, and not rebooted"),
        ("enforcing", "enforcing", [NOW, CONFIG]),
    ],
)
def test_the_default_only_lowers_the_mode(cluster: Cluster, now: str, configured: str, expected: list[str]) -> None:
    assert changed(cluster, now, configured) == expected


def test_a_mode_that_somebody_asked_for_turns_it_on(cluster: Cluster) -> None:
    assert CONFIG in changed(with_selinux_mode(cluster, SelinuxMode.PERMISSIVE), "disabled", "disabled")
    cluster.path.write_text("masters: 192.0.2.1\nselinux: permissive\n")
    assert CONFIG in changed(load_inventory(cluster.path, require_secrets=False), "disabled", "disabled")


@pytest.mark.parametrize("now", ["disabled", "permissive"])
def test_reset_undoes_the_setting_once_even_where_it_is_left_alone_now(cluster: Cluster, now: str) -> None:
    leftovers = selinux.leftovers(cluster, cluster.hosts[0], facts(now, "permissive"))
    assert [*changed(cluster, now, "permissive"), *(item.id for item in leftovers)].count(CONFIG) == 1


def test_verify_says_why_it_does_not_judge_a_disabled_host(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    reason = "SELinux is disabled, and the inventory sets no mode"
    assert verified(cluster, "disabled", "disabled", monkeypatch) == {(NOT_APPLICABLE, reason)}


@pytest.mark.parametrize(("mode", "is_declared"), [("disabled", True), ("enforcing", False)])
def test_verify_judges_other_hosts(
    cluster: Cluster, mode: str, is_declared: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = with_selinux_mode(cluster, SelinuxMode.PERMISSIVE) if is_declared else cluster
    assert {status for status, _ in verified(cluster, mode, mode, monkeypatch)} == {FAILED}
