"""Today's toolkit opens the record that each release left on the servers, and what other machines know of it.

In the recorded cluster, h1 is the server and h3 an agent without room for the names. The ZooKeeper server h2 was
removed, and the SSH keys were replaced.
"""

import json
import re
import subprocess
from importlib.resources import files
from pathlib import Path

import pytest

from mesosctl.facts import identity, record
from mesosctl.facts.answer import PrintedValues
from mesosctl.inventory.load import read
from mesosctl.model import Role, learned
from mesosctl.model.record import Record, format_record, merge_records, read_cached
from mesosctl.model.state import ClusterState
from mesosctl.security import vault
from tests.helpers.recordings import recorded

RECORDINGS = [
    (release, name) for name in ("members.json.gz", "described-members.json.gz") for release in recorded.releases(name)
]


@pytest.fixture(params=RECORDINGS, ids="/".join)
def site(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """A folder with the inventory, the control machine's `state`, and the notes of each host."""
    return recorded.unpack(*request.param, tmp_path)


def address_of(site: Path, host: str) -> str:
    """The address of a host in the recorded lab, whose network differs between the recordings."""
    network = re.search(r"172\.30\.\d+", (site / "inventory.yaml").read_text())[0]
    return f"{network}.1{host.removeprefix('h')}"


def answer_of(notes: Path) -> PrintedValues:
    """What a host with these notes tells the survey."""
    scripts = "".join(files("mesosctl.facts").joinpath(name).read_text() for name in ("identity.sh", "record.sh"))
    head = f"""S={notes} _conf={notes} marathon={notes}; note() {{ printf 'n %s %s\\n' "$1" "$2"; }}\n"""
    answer = PrintedValues("n")
    for line in subprocess.check_output(["sh", "-c", head + scripts], text=True).splitlines():
        answer.add_line(line)
    return answer


def record_on_server(site: Path) -> Record:
    copy = record.read(answer_of(site / "h1")).copy
    assert copy, "a record that cannot be read counts as missing, and is replaced"
    return copy


def test_the_record_keeps_every_key_when_it_is_merged_and_written_again(site: Path) -> None:
    written = format_record(merge_records([record_on_server(site)]))
    assert not recorded.lost(json.loads((site / "h1/record.json").read_text()), json.loads(written))


def test_the_record_has_the_members_and_all_that_was_revoked(site: Path) -> None:
    copy = record_on_server(site)
    h1, h2, h3 = (address_of(site, host) for host in ("h1", "h2", "h3"))
    assert copy.roles == {h1: ("marathon", "master", "zookeeper"), h3: ("agent",)}
    assert all(member.host_keys for member in copy.members)
    assert [(change.address, change.author.user) for change in copy.changes] == [(h2, "root@control.example")]
    assert [entry.holder for entry in copy.issued] == ["agent@h3", "h1"]
    assert [len(entry.certificates) for entry in copy.revoked] == [1]
    assert len(copy.revoked_keys) == 2


def test_the_control_machine_has_the_servers_record_and_what_was_learned(site: Path) -> None:
    state, copy = ClusterState(site / "state"), record_on_server(site)
    assert read_cached(state) == copy

    findings = learned.read(state)
    assert findings == copy.learned
    assert findings.zookeeper.retired == (2,)
    assert not recorded.lost(json.loads(state.learned.read_text()), json.loads(learned.format_learned(findings)))


def test_the_inventory_is_completed_with_what_was_learned(site: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MESOSCTL_STATE", str(site))
    (site / "state").rename(site / "record")
    (site / "login.key").write_text((site / "record/id_ed25519").read_text())

    cluster = read(site / "inventory.yaml").cluster
    assert cluster
    assert cluster.state_dir == site / "record"
    assert cluster.host("h3").left_out == {Role.NAMES}
    assert (cluster.host("h1").zookeeper_id, learned.next_zookeeper_id(cluster)) == (1, 3)


def test_a_master_has_the_passwords_of_the_control_machine(site: Path) -> None:
    stored = record.read(answer_of(site / "h1")).passwords
    secrets, state = vault.parse(stored.encode()), ClusterState(site / "state")
    assert secrets.passwords["operator"] == state.password.read_text().strip()
    assert secrets.trusted.startswith(state.authorities.read_text())
    assert not recorded.lost(json.loads(stored), json.loads(vault.format_for_masters(secrets)))


@pytest.mark.parametrize("host", ["h1", "h3"])
def test_each_host_knows_its_cluster(site: Path, host: str) -> None:
    mark, copy = identity.read(answer_of(site / host)).record, record_on_server(site)
    assert mark
    assert (mark.id, mark.name) == (copy.id, "record")
    assert (mark.servers, mark.addresses) == ((address_of(site, "h1"),), (address_of(site, host),))
    if host == "h1":
        assert mark.zookeeper == copy.learned.zookeeper
