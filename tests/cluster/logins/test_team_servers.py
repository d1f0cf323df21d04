"""Two operators share a cluster with three servers, and a copy of its inventory. The tests run in this order."""

import shutil
from dataclasses import replace

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.accounts import Account, new_account
from tests.cluster.labs import initialize

pytestmark = pytest.mark.slow
RECORD = "cat /var/lib/mesosctl/record.json"
SECRETS = (
    "sha256sum /usr/local/etc/mesos/ca.pem /var/lib/mesosctl/passwords.json; "
    "sed -n '/^# BEGIN/,/^# END/p' /root/.ssh/authorized_keys | grep -o 'AAAA[^ ]*'"
)


@pytest.fixture(scope="module")
def anna(make_lab, tmp_path_factory):
    home = tmp_path_factory.mktemp("servers") / "anna"
    home.mkdir()
    anna = Account(make_lab("team-servers", 6, ImageKind.BAKED), home / "inventory.yaml", home=home)
    initialize(anna, {"h1": "zookeeper master marathon agent", "h2": "zookeeper", "h3": "zookeeper"})
    anna.mesosctl("bootstrap", "--yes")
    anna.mesosctl("start-cluster")
    return anna


@pytest.fixture(scope="module")
def ben(anna):
    ben, export = new_account(anna, "ben"), (str(anna.home / "export"), "--passphrase", "env:PASSPHRASE", "--yes")
    anna.mesosctl("state", "export", *export)
    ben.mesosctl("state", "import", *export)
    return ben


def test_a_server_that_was_off_learns_of_a_colleagues_host(anna, ben):
    address = anna.lab.host("h4").address
    ben.edit(lambda document: document["hosts"].update(h4={"address": address, "roles": ["agent"]}))
    ben.mesosctl("hosts", "trust", "--yes")
    anna.lab.stop("h3")
    try:
        report = ben.report("bootstrap", "--yes", expect=ExitCode.FAILED)
    finally:
        anna.lab.start("h3")
    assert [name for name, host in report["hosts"].items() if host["failure"]] == ["h3"]
    assert address not in anna.sh("h3", RECORD)
    new_account(anna, "job").mesosctl("bootstrap", "--yes")
    assert address in anna.sh("h3", RECORD)
    assert anna.sh("h3", RECORD) == anna.sh("h1", RECORD)
    anna.mesosctl("plan")


def test_app_commands_follow_a_colleagues_rotation(anna, ben):
    ben.mesosctl("secure", "--rotate", "--yes")
    anna.mesosctl("app", "list")
    anna.mesosctl("plan")
    anna.green_status()


def test_a_server_is_replaced_after_its_line_was_deleted(anna, ben):
    anna.edit(lambda document: document["hosts"].pop("h3"))
    ben.mesosctl("replace", "h3", f"h5={anna.lab.host('h5').address}", "--yes")
    anna.sh("h3", "! systemctl is-active zookeeper")
    anna.mesosctl("plan")


def test_a_copy_for_staging_gets_secrets_of_its_own(anna):
    staging = replace(anna, inventory=shutil.copy(anna.inventory, anna.home / "staging.yaml"))
    only = {"address": anna.lab.host("h6").address}
    staging.edit(lambda document: document.update(hosts={"h6": document["hosts"]["h1"] | only}))
    staging.mesosctl("hosts", "trust", "--yes")
    assert f"{anna.lab.name}+2" in staging.mesosctl("bootstrap", "--yes").stderr
    assert set(anna.sh("h1", SECRETS).splitlines()).isdisjoint(anna.sh("h6", SECRETS).splitlines())
    anna.mesosctl("plan")
