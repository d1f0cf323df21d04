"""The site edits authorized_keys, and mesosctl's real shell programs then read and write that file."""

import subprocess
from dataclasses import replace

import pytest

from mesosctl.operations.parts import key_files
from mesosctl.resources.home_files import HomeBlock
from mesosctl.resources.prelude import define_functions
from mesosctl.resources.program import APPLY, PLAN, STATE_DIR, Mode, compile_program, read_compact_script
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.shell_syntax import parse_script
from mesosctl.tasks.ssh import keys
from tests.unit.security.key_owners import COLLEAGUE, HOST, host_with, operator

SITE_KEY = "ssh-rsa AAAAsite backup@site"
OPTIONS = r'from="127.0.0.1",environment="A=\"b\" ssh-rsa AAAAc"'
REVERT = Mode(write=True, revert=True)


class Account:
    def __init__(self, folder):
        self.folder, self.file = folder, folder / "authorized_keys"
        self.cluster = operator(folder / "control")
        self.write(["# BEGIN mesosctl operator", COLLEAGUE, "# END mesosctl operator"])
        self.run()

    def read(self):
        return self.file.read_text().splitlines()

    def write(self, lines):
        self.file.write_text("".join(f"{line}\n" for line in lines))

    def gather_facts(self):
        script = define_key_reader() + f"list_operator_keys 0:0 {self.file}"
        lines = subprocess.run(["sh"], input=script, capture_output=True, text=True, check=True).stdout.splitlines()
        return host_with(None, *lines, authorized_keys={"root": str(self.file)})

    def run(self, mode=APPLY, new_keys=None):
        """Return the statuses of the blocks."""
        self.cluster = replace(self.cluster, keys=new_keys or self.cluster.keys)
        resources = keys.resources(self.cluster, HOST, self.gather_facts())
        blocks = [item for item in resources if isinstance(item, HomeBlock) and item.path == str(self.file)]
        program = compile_program(blocks, mode, nonce="n", step_timeout=60)
        program = program.replace(f"S={STATE_DIR}\n", f"S={self.folder}/state\n")
        output = subprocess.run(["sh"], input=program, capture_output=True, text=True, timeout=60)
        assert not output.stderr

        self.reader = ResultReader(blocks, "n", mask=str, revert=mode.revert)
        for line in output.stdout.splitlines():
            self.reader.read_line(line)
        return {str(result.status) for result in self.reader.results.values()}


def define_key_reader():
    pieces = parse_script(read_compact_script("facts/ssh.sh"))
    [function] = [piece.text for piece in pieces if piece.function == "list_operator_keys"]
    return define_functions(frozenset({"as_owner"})) + function


@pytest.fixture
def account(tmp_path):
    return Account(tmp_path)


@pytest.mark.parametrize("marker", ["# END mesosctl nodes", "# END mesosctl operator"])
def test_a_lost_marker_may_be_added_below_the_sites_keys(account, marker):
    before = account.read()
    account.write([*(line for line in before if line != marker), SITE_KEY])
    assert account.run() == {"ok", "skipped"}
    assert "directly below mesosctl's lines" in account.reader.notes[0]

    account.write([*account.read(), marker])
    assert account.run(PLAN) == {"ok", "pending"}
    assert "they are kept" in account.reader.notes[0]
    assert [account.run(), account.run()] == [{"ok", "changed"}, {"ok"}]
    assert sorted(account.read()) == sorted([*before, SITE_KEY])
    assert (account.run(REVERT), account.read()) == ({"changed"}, [SITE_KEY])


@pytest.mark.parametrize("ignored", ["", "# "], ids=["bytes", "dictionary"])
def test_the_blocks_of_a_sorted_file_are_rebuilt(account, ignored):
    own, site_keys = account.cluster.keys.operator_public, ["ecdsa-sha2-nistp256 AAAAother", SITE_KEY]
    before = [*(line.replace(own, f"{OPTIONS} {own}") for line in account.read()), *site_keys]
    account.write(sorted(before, key=lambda line: line.lstrip(ignored).lower()))

    assert [account.run(), account.run()] == [{"changed"}, {"ok"}]
    assert sorted(account.read()) == sorted(before)
    assert (account.run(REVERT), account.read()) == ({"changed"}, site_keys)


def test_the_sites_keys_neither_spread_nor_are_deleted_with_the_blocks(account):
    first, *middle, last = account.read()
    own = account.cluster.keys.operator_public
    account.write([own, first, SITE_KEY, *middle, SITE_KEY, last])

    merged = key_files.merge_keys_from_hosts(account.cluster, {HOST.name: account.gather_facts()}, store=False)
    assert merged.colleagues == (COLLEAGUE, own)
    assert (account.run(REVERT), account.read()) == ({"changed"}, [own, SITE_KEY, SITE_KEY])


@pytest.mark.parametrize(("comment", "trials"), [("", 0), ("", 2), ("laptop", 1)])
def test_a_rotation_keeps_the_options_of_the_operator_key(account, comment, trials):
    old = account.cluster.keys.operator_public
    edited = f"{keys.extract_key(old)} {comment}" if comment else old
    account.write(line.replace(old, f"{OPTIONS} {edited}") for line in account.read())
    assert account.run() == {"ok"}

    staged = key_files.stage_rotation(account.cluster)
    for _ in range(trials):
        account.run(new_keys=staged)
        assert account.file.read_text().count(OPTIONS) == 2

    new = key_files.adopt_staged_keys(account.cluster)
    assert [account.run(new_keys=new), account.run()] == [{"changed"}, {"ok"}]
    expected = [COLLEAGUE, f"{OPTIONS} {new.operator_public}", new.node_public]
    assert [line for line in account.read() if not line.startswith("#")] == expected


def test_a_new_operator_does_not_inherit_a_colleagues_options(account, tmp_path):
    own = account.cluster.keys.operator_public
    account.write(line.replace(own, f"{OPTIONS} {own}") for line in account.read())
    newcomer = operator(tmp_path / "newcomer").keys
    account.run(new_keys=newcomer)
    assert newcomer.operator_public in account.read()


def test_our_keys_are_removed_even_without_their_comments(account):
    account.write(line if line == COLLEAGUE else keys.extract_key(line) for line in account.read())
    assert (account.run(REVERT), account.read()) == ({"changed"}, [])
