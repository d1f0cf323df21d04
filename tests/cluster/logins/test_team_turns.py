"""Two operators and a CI job take turns with one secured cluster.

The tests run in this order. The job follows the recipe in docs/users.md.
"""

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.accounts import Account, new_account
from tests.cluster.labs import initialize

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def anna(make_lab, tmp_path_factory):
    home = tmp_path_factory.mktemp("team") / "anna"
    home.mkdir()
    anna = Account(make_lab("team", 2, ImageKind.BAKED), home / "inventory.yaml", home=home)
    initialize(anna, {"h1": "zookeeper master marathon ingress", "h2": "agent"})
    anna.mesosctl("bootstrap", "--yes")
    anna.mesosctl("start-cluster")
    return anna


def test_a_job_with_an_empty_home_needs_one_host_key(anna):
    anna.green_status()
    for command in ("plan", "status", "verify", "app list"):
        new_account(anna, "job").mesosctl(*command.split())
    assert new_account(anna, "job").changed("bootstrap", "--yes") == []


def test_a_colleague_adds_a_master_after_one_import(anna):
    ben, export = new_account(anna, "ben"), (str(anna.home / "export"), "--passphrase", "env:PASSPHRASE", "--yes")
    ben.assign(h2="master agent")
    assert "[authority-key]" in ben.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
    anna.mesosctl("state", "export", *export)
    ben.mesosctl("state", "import", *export)
    ben.mesosctl("keys", "push")
    ben.mesosctl("bootstrap", "--yes")
    anna.mesosctl("plan")


def test_a_deleted_master_is_named_refused_and_removed(anna):
    anna.assign(h1="zookeeper master marathon ingress agent")
    anna.mesosctl("bootstrap", "--yes")
    anna.edit(lambda document: document["hosts"].pop("h2"))
    assert "mesosctl remove h2" in anna.status_text()
    assert "mesosctl remove h2" in anna.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED).stderr
    new_account(anna, "job").mesosctl("remove", "h2", "--yes")
    anna.sh("h2", "! systemctl is-active mesos-master && ! ls /var/lib/mesosctl/*.json")
    anna.mesosctl("plan")
    anna.green_status()
