"""A company's site: accounts from LDAP through SSSD, short-lived SSH certificates, and homes that root cannot enter.

The tests run in this order. Bob logs in as `bob@corp.example`, and his group is `domain users@corp.example`.
"""

import json
import shlex
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.accounts import Account, new_account
from tests.cluster.apt import INSTALL
from tests.cluster.labs import initialize
from tests.cluster.playbooks import play
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow
HOSTS = ("h1", "h2")
BOB = "bob@corp.example"
HOME = "/home/corp.example/bob"
BOBS_FILE = f"{HOME}/.ssh/authorized_keys"
SQUASH_ROOT = "/etc/systemd/system/ssh.service.d/squash.conf"


def sign_certificate(bob: Account, validity: str = "-5m:+30m") -> None:
    """Give Bob a new key with a certificate."""
    key = bob.home / "key"
    key.unlink(missing_ok=True)
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    signing = ["ssh-keygen", "-q", "-s", bob.home / "ca", "-I", "bob", "-n", BOB, "-V", validity, f"{key}.pub"]
    subprocess.run(signing, check=True)


def revoke_certificate(bob: Account) -> None:
    on_all_hosts(bob, f"echo {shlex.quote((bob.home / 'key.pub').read_text().strip())} >>/etc/ssh/revoked_keys")


def on_all_hosts(bob: Account, script: str) -> list[str]:
    with ThreadPoolExecutor() as pool:
        return list(pool.map(lambda host: bob.sh(host, script), HOSTS))


def count_operator_keys(bob: Account) -> list[int]:
    return [text.count("ssh-ed25519") for text in on_all_hosts(bob, f"cat {BOBS_FILE} 2>/dev/null || true")]


def set_ssh_keys(bob: Account, **settings: object) -> None:
    bob.edit(lambda document: document.update(ssh_keys=settings))


def assert_clean(bob: Account) -> None:
    bob.mesosctl("plan")
    bob.comes_to_break(set())


@contextmanager
def root_squashed(bob: Account):
    """Take from SSH sessions the capabilities with which root ignores permissions, as NFS does with root_squash.

    Unlike NFS, that also affects the local disks. So only the commands for SSH keys run in this state.
    """
    limit = "[Service]\\nCapabilityBoundingSet=~CAP_DAC_OVERRIDE CAP_DAC_READ_SEARCH CAP_FOWNER\\n"
    restart = "systemctl daemon-reload && systemctl restart ssh"
    on_all_hosts(bob, f"mkdir -p $(dirname {SQUASH_ROOT}) && printf '{limit}' >{SQUASH_ROOT} && {restart}")
    try:
        yield
    finally:
        on_all_hosts(bob, f"rm {SQUASH_ROOT} && {restart}")


@pytest.fixture(scope="module")
def bob(make_lab, tmp_path_factory):
    home = tmp_path_factory.mktemp("corp") / "bob"
    home.mkdir()
    account = Account(make_lab("corp", len(HOSTS), ImageKind.BAKED), home / "inventory.yaml", home=home)
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", home / "ca"], check=True)
    sign_certificate(account)

    scripts = Path(__file__).parent
    on_all_hosts(account, f"{INSTALL} sssd-ldap libnss-sss libpam-sss $([ $(hostname -s) != h1 ] || echo slapd)")
    account.sh("h1", (scripts / "ldap_server.sh").read_text())
    settings = f"server={account.entry('h1')} ca={shlex.quote((home / 'ca.pub').read_text().strip())}\n"
    on_all_hosts(account, settings + (scripts / "ldap_member.sh").read_text())
    eventually(lambda: all(on_all_hosts(account, f"getent passwd {BOB} || true")))

    initialize(account, {"h1": "zookeeper master marathon", "h2": "agent"})
    account.edit(lambda document: document.update(ssh={"user": BOB, "key": str(home / "key")}))
    return account


def test_a_cluster_that_is_set_up_with_a_certificate_works_without_an_operator_key(bob):
    assert "you logged in with a certificate" in bob.mesosctl("bootstrap", "--yes").stderr
    bob.mesosctl("start-cluster")

    assert count_operator_keys(bob) == [0, 0]
    assert not (bob.home / "state" / bob.lab.name / "id_ed25519").exists()
    assert_clean(bob)


def test_a_revoked_or_expired_certificate_ends_the_access(bob):
    assert bob.mesosctl("exec", "--", "id").stdout.count("uid=0") > 0

    revoke_certificate(bob)
    assert "uid=0" not in bob.mesosctl("exec", "--", "id", expect=ExitCode.FAILED).stdout
    sign_certificate(bob, "-10m:-5m")
    assert "uid=0" not in bob.mesosctl("exec", "--", "id", expect=ExitCode.FAILED).stdout
    sign_certificate(bob)


def test_a_colleague_with_a_plain_key_follows_the_choice_even_if_the_record_lacks_it(bob):
    """Release 0.6.0 dropped the choice whenever it rewrote the record."""
    bob.sh("h1", "grep -q has_operator_keys /var/lib/mesosctl/record.json")
    on_all_hosts(bob, """find /var/lib/mesosctl -name record.json -exec sed -i 's/,"has_operator_keys":false//' {} +""")
    assert "has_operator_keys" not in bob.sh("h1", "cat /var/lib/mesosctl/record.json")

    anna = new_account(bob, "anna")
    anna.inventory = Path(shutil.copy(bob.inventory, anna.home))
    anna.edit(lambda document: document.update(ssh={"key": str(bob.lab.key)}))
    anna.mesosctl("hosts", "trust", "--yes")
    anna.mesosctl("keys", "push")

    assert on_all_hosts(bob, "grep -c 'BEGIN mesosctl operator' /root/.ssh/authorized_keys || true") == ["0\n"] * 2
    assert json.loads(bob.sh("h1", "cat /var/lib/mesosctl/record.json"))["has_operator_keys"] is False


def test_the_nodes_key_is_rotated_without_an_operator_key(bob):
    before = bob.sh("h2", "cat /root/.ssh/authorized_keys")
    bob.mesosctl("keys", "rotate")

    assert bob.sh("h2", "cat /root/.ssh/authorized_keys") != before
    assert count_operator_keys(bob) == [0, 0]


def test_a_key_that_cannot_be_written_fails_only_the_commands_for_keys(bob):
    set_ssh_keys(bob, operator_key=True)
    on_all_hosts(bob, f"chmod 500 {HOME}")

    assert f"warning: the operator key of {BOB} was not installed" in bob.mesosctl("bootstrap", "--yes").stdout
    assert_clean(bob)
    assert "is not writable" in bob.mesosctl("keys", "push", expect=ExitCode.FAILED).stdout
    bob.mesosctl("keys", "rotate", expect=ExitCode.FAILED)
    on_all_hosts(bob, f"chmod 700 {HOME}")


def test_the_key_is_written_as_the_owner_of_a_home_that_root_cannot_enter(bob):
    with root_squashed(bob):
        assert "Permission denied" in bob.mesosctl("exec", "--", "ls", HOME, expect=ExitCode.FAILED).stdout
        bob.mesosctl("bootstrap", "--yes", "--limit", "access")
        bob.mesosctl("keys", "rotate")
        bob.mesosctl("plan", "--limit", "access")
        assert not [test for _, test in bob.broken() if "key" in test]

    assert count_operator_keys(bob) == [1, 1]
    owners = bob.sh("h2", f"stat -c '%U:%G %a' {HOME}/.ssh {BOBS_FILE}").splitlines()
    assert owners == [f"{BOB}:domain users@corp.example 700", f"{BOB}:domain users@corp.example 600"]


def test_check_points_out_the_key_that_outlives_the_certificate(bob):
    set_ssh_keys(bob)
    revoke_certificate(bob)
    assert "this site uses a certificate" in " ".join(bob.mesosctl("check").stdout.split())


def test_the_key_is_removed_only_after_another_login_has_worked(bob):
    set_ssh_keys(bob, operator_key=False)
    assert "no other login" in " ".join(bob.mesosctl("bootstrap", "--yes").stderr.split())
    assert count_operator_keys(bob) == [1, 1]

    sign_certificate(bob)
    bob.mesosctl("bootstrap", "--yes")
    assert count_operator_keys(bob) == [0, 0]
    bob.mesosctl("plan")


def test_the_ansible_role_follows_the_recorded_choice_and_the_inventory(bob):
    set_ssh_keys(bob)
    play(bob, "--tags", "ssh_keys")
    assert count_operator_keys(bob) == [0, 0]

    set_ssh_keys(bob, operator_key=True)
    play(bob, "--tags", "ssh_keys")
    assert count_operator_keys(bob) == [1, 1]


def test_unmanaged_files_are_left_to_the_configuration_manager(bob):
    set_ssh_keys(bob, operator_key=True, authorized_keys="unmanaged")
    on_all_hosts(bob, "sed -i '/mesosctl/d' /root/.ssh/authorized_keys")
    read_files = f"cat /root/.ssh/authorized_keys {BOBS_FILE} 2>&1 || true"
    before = on_all_hosts(bob, read_files)

    bob.mesosctl("bootstrap", "--yes")
    assert_clean(bob)
    bob.mesosctl("keys", "rotate", expect=ExitCode.REFUSED)
    bob.mesosctl("reset", "--data", "--yes-really", bob.lab.name)
    assert on_all_hosts(bob, read_files) == before
