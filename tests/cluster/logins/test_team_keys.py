"""A colleague with an account of his own leaves a secured cluster, by the recipe in docs/users.md.

The tests run in this order. Anna logs in as root, Ben as `ops`.
"""

import json
import re
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.accounts import Account, new_account
from tests.cluster.labs import initialize

pytestmark = pytest.mark.slow
HOSTS = ("h1", "h2")
BENS_FILE = "/home/ops/.ssh/authorized_keys"
DOCS = Path(__file__).parents[3] / "docs"


def recipe() -> list[str]:
    section = (DOCS / "users.md").read_text().partition("## Remove a colleague's access")[2].partition("\n## ")[0]
    commands = re.findall(r"(?m)^mesosctl (.*)", section.partition("```sh\n")[2].partition("```")[0])
    assert commands
    return commands


def operator_key(account: Account) -> str:
    return (account.home / "state" / account.lab.name / "id_ed25519.pub").read_text().strip()


def colleague(anna: Account, name: str, user: str) -> Account:
    """Someone who has pushed an operator's key to that account, with a personal key that was added there."""
    account = new_account(anna, name)
    personal = account.home / ".ssh" / "id_ed25519"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", name, "-f", personal], check=True)
    for host in HOSTS:
        anna.sh(host, f"echo '{personal.with_suffix('.pub').read_text().strip()}' >>~{user}/.ssh/authorized_keys")

    account.inventory = Path(shutil.copy(anna.inventory, account.home))
    account.edit(lambda document: document.update(ssh={"user": user, "sudo": user != "root"}))
    account.mesosctl("hosts", "trust", "--yes")
    account.mesosctl("keys", "push")
    return account


@pytest.fixture(scope="module")
def anna(make_lab, tmp_path_factory):
    home = tmp_path_factory.mktemp("leaving") / "anna"
    home.mkdir()
    account = Account(make_lab("leaving", len(HOSTS), ImageKind.BAKED), home / "inventory.yaml", home=home)
    initialize(account, {"h1": "zookeeper master marathon", "h2": "agent"})
    account.mesosctl("bootstrap", "--yes")
    account.mesosctl("start-cluster")
    return account


@pytest.fixture(scope="module")
def ben(anna):
    return colleague(anna, "ben", "ops")


def test_the_keys_of_all_accounts_are_listed(anna, ben):
    listed = {key["public"]: key for key in json.loads(anna.mesosctl("keys", "show", "-o", "json").stdout)}
    places = {(place["host"], place["account"], place["file"]) for place in listed[operator_key(ben)]["places"]}
    assert places == {(host, "ops", BENS_FILE) for host in HOSTS}


def test_a_revocation_fails_until_it_is_complete(anna):
    cleo = colleague(anna, "cleo", "root")
    key, copy = operator_key(cleo), "/home/opw/.ssh/authorized_keys2"
    anna.sh("h2", f"echo 'no-pty {key}' >{copy} && chmod 644 {copy}")

    hosts = anna.report("keys", "revoke", "--operator", key, expect=ExitCode.FAILED)["hosts"]
    assert (hosts["h1"]["failure"], hosts["h2"]["failure"]["cause"]) == (None, "key-accepted")
    assert f"{copy}, for opw" in hosts["h2"]["failure"]["message"]

    anna.sh("h2", f"rm {copy}")
    assert "none of the hosts" not in anna.mesosctl("keys", "revoke", "--operator", key).stderr


def test_the_recipe_locks_a_colleague_out(anna, ben):
    anna.mesosctl("user", "add", "NAME", "--level", "admin")
    assert "uid=0" in ben.mesosctl("exec", "--", "id").stdout
    password = Path("state", anna.lab.name, "operator-password")
    ben.mesosctl("exec", "--limit", "h1", "--", "setsid sleep 4711 </dev/null >/dev/null 2>&1 &")
    assert anna.sh("h1", "pgrep -u root -fx 'sleep 4711'")

    for line in recipe():
        words = shlex.split(
            line.replace("ssh-ed25519 AAAA…", operator_key(ben)).replace("ACCOUNT", "ops"), comments=True
        )
        asks = words[0] == "secure" or words[:2] == ["user", "remove"]
        print(anna.mesosctl(*words, *(["--yes"] if asks else [])).stdout)

    assert ben._run("exec", "--", "id").stdout.count("uid=0") == 0
    assert not anna.sh("h1", "pgrep -fx 'sleep 4711' || true"), "what he has started with sudo ends too"
    ben.status_text()
    assert (ben.home / password).read_text() != (anna.home / password).read_text()
    anna.mesosctl("plan")


def test_his_operators_key_is_gone_even_if_the_account_is_opened_again(anna, ben):
    (ben.home / ".ssh" / "id_ed25519").unlink()
    for host in HOSTS:
        assert "mesosctl operator" not in anna.sh(host, f"usermod --expiredate '' ops && cat {BENS_FILE}")
    assert "authentication" in ben.mesosctl("keys", "push", expect=ExitCode.FAILED).stdout


def test_bootstrap_and_reset_reach_other_accounts(anna, ben):
    def plant(key: str) -> None:
        anna.sh("h2", f"printf '%s\\n' '# BEGIN mesosctl operator' '{key}' '# END mesosctl operator' >>{BENS_FILE}")

    before = anna.sh("h2", f"cat {BENS_FILE}")
    plant(operator_key(ben))  # as on a host that was off during the revocation
    assert anna.changed("bootstrap", "--yes") == ["h2 revoked keys in all accounts"]

    plant(f"ssh-ed25519 AAAAdora mesosctl-{anna.lab.name} dora@desk")
    anna.mesosctl("reset", "--data", "--yes-really", anna.lab.name)
    assert anna.sh("h2", f"cat {BENS_FILE}") == before
