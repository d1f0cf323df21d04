"""What the site writes into a file with the name of mesosctl's, or into its `-former` copy, survives every step."""

import os
import random
import re
from dataclasses import replace

import pytest

from mesosctl.inspection.proxy.proxy_exceptions import find_lost_entries
from mesosctl.model.report import Status
from mesosctl.resources.program import STATE_DIR, Mode, compile_program
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.types import File, FileReverted
from mesosctl.tasks.proxy import docker, shells
from mesosctl.tasks.proxy.docker import DROP_IN
from mesosctl.tasks.proxy.overrides import former_files
from mesosctl.tasks.proxy.shells import PROFILE
from tests.conftest import CHANCE
from tests.helpers.cases import limit_cases
from tests.unit.components.proxy.proxy_tree import CLUSTER, HOST, NEW, OLD, Tree, run_shell

SEEDS = random.sample(range(10**6), 40) if CHANCE else range(limit_cases(3))
BOTH_FILES = pytest.mark.parametrize("path", [PROFILE, DROP_IN], ids=["profile", "drop-in"])


class Site(Tree):
    """A host whose administrator has written the file at `path`."""

    def __init__(self, root, path, more=""):
        super().__init__(root)
        self.path = path
        self.prefix = "export " if path == PROFILE else "Environment="
        self.original = f"# caf\udce9\n{self.prefix}http_proxy={OLD}\n{more}"
        self.file = self.write(path, self.original)
        self.copy = self.file.with_stem(f"{self.file.stem}-former")
        self.manifest = self.write(f"{STATE_DIR}/manifest", "")
        self.manifest.with_name("original").mkdir()

    def list_resources(self, action):
        facts = self.gather()
        paths = frozenset(self.manifest.read_text().replace(str(self.root), "").split())
        facts = replace(facts, ownership=replace(facts.ownership, paths=paths))

        content = f"# Written by mesosctl\n{self.prefix}http_proxy={NEW}\n"
        ours = File(path=self.path, content=content, owner=self.root.owner(), group=self.root.group())
        written = (shells if self.path == PROFILE else docker).TOOL.written
        file = written.add_patterns(FileReverted(path=self.path) if action == "unset" else ours)
        return former_files.surround_with_copy(file, facts)

    def run(self, resources, *, revert=False):
        program = compile_program(resources, Mode(write=True, revert=revert), nonce="-", step_timeout=9)
        for folder in (self.path.rpartition("/")[0], STATE_DIR, "/run/mesosctl-check"):
            program = program.replace(folder, f"{self.root}{folder}")
        reader = ResultReader(resources, "-", mask=str)
        run_shell(f"sync() {{ :; }}\n{program}", reader.read_line)
        return {result.status for result in reader.results.values()}

    def perform(self, action, stop_after=99):
        """Run `set`, `unset` or `reset`, or only the first resources of it."""
        resources = self.list_resources(action)
        reached = resources[-stop_after:] if action == "reset" else resources[:stop_after]
        statuses = self.run(reached, revert=action == "reset")
        assert Status.FAILED not in statuses
        return statuses

    def read_settings(self):
        return dict(re.findall(r"(SITE\d+)=(\d+)", read(self.copy) + read(self.file)))


def read(file):
    return os.fsdecode(file.read_bytes()) if file.exists() else ""


def edit(file, old, new):
    file.write_bytes(os.fsencode(read(file).replace(old, new) if old else read(file) + new))


@BOTH_FILES
@pytest.mark.parametrize("seed", SEEDS)
def test_the_sites_settings_keep_their_values(tmp_path, path, seed):
    chance, site, expected = random.Random(seed), Site(tmp_path, path), {}
    for step in range(6):
        target = site.copy if site.copy.exists() else site.file
        if expected and chance.random() < 0.4:
            key = chance.choice(sorted(expected))
            edit(target, f"{site.prefix}{key}={expected.pop(key)}\n", "")
        expected[f"SITE{step}"] = str(step)
        edit(target, "", f"{site.prefix}SITE{step}={step}\n")

        if chance.random() < 0.5:
            site.perform(chance.choice(["set", "unset", "reset"]), stop_after=chance.randint(1, 3))
        action = chance.choice(["set", "set", "unset", "reset"])
        site.perform(action)
        assert site.read_settings() == expected
        assert (f"http_proxy={OLD}" in read(site.copy) + read(site.file)) == (action != "set")

    assert site.perform(action) == {Status.OK}
    site.perform("reset")
    lines = "".join(f"{site.prefix}{key}={value}\n" for key, value in expected.items())
    assert (read(site.file), site.copy.exists(), read(site.manifest)) == (site.original + lines, False, "")


@BOTH_FILES
def test_a_file_with_only_the_proxy_gets_no_copy(tmp_path, path):
    assert len(Site(tmp_path, path).list_resources("set")) == 1


@pytest.mark.parametrize(("path", "mode", "copy_mode"), [(PROFILE, 0o640, 0o640), (DROP_IN, 0o644, 0o600)])
def test_the_copy_stays_private_and_an_unedited_file_returns_exactly(tmp_path, path, mode, copy_mode):
    site = Site(tmp_path, path, f"ExecStart=dockerd --http-proxy \\\n {OLD}\nTOKEN=hush")
    site.file.chmod(mode)
    copying, _ = site.list_resources("set")
    assert not isinstance(copying, File), "a plan would show its content"

    site.perform("set")
    assert site.copy.stat().st_mode & 0o777 == copy_mode
    site.perform("unset")
    assert (read(site.file), site.file.stat().st_mode & 0o777) == (site.original, mode)


def test_a_copy_from_release_0_8_gets_the_new_proxy_for_derived_variables(tmp_path):
    derived = "export npm_config_proxy=$http_proxy\n"
    site = Site(tmp_path, PROFILE, derived)
    site.perform("set")
    site.copy.write_text(
        "# The former proxy.sh. mesosctl deletes this copy when it restores that file.\n"
        f"# caf\ufffd\nexport http_proxy_disabled_by_mesosctl={OLD}\n{derived}LATER=1\n"
    )
    site.perform("set")

    printed = []
    run_shell(read(site.copy).replace(PROFILE, str(site.file)) + 'echo "$npm_config_proxy"', printed.append)
    assert printed == [NEW]
    site.perform("unset")
    assert read(site.file) == site.original + "LATER=1\n"


@pytest.mark.parametrize("actions", [["set", "unset"], ["reset"]])
def test_the_site_rewrites_its_file_after_editing_the_copy(tmp_path, actions):
    site = Site(tmp_path, PROFILE, "SITE1=1\n")
    site.perform("set")
    edit(site.copy, "", "SITE2=2\n")
    site.file.write_text("SITE1=3\n")
    for action in actions:
        site.perform(action)
        assert site.read_settings() == {"SITE1": "3", "SITE2": "2"}


def test_a_service_that_shares_the_drop_in_keeps_the_other_settings(tmp_path):
    site = Site(tmp_path, DROP_IN, "LimitNOFILE=4096\n")
    folder = site.file.parent.with_name("containerd.service.d")
    folder.mkdir()
    (folder / "proxy.conf").symlink_to(site.file)

    site.perform("set")
    assert "LimitNOFILE=4096" in read(folder / "proxy-former.conf")
    site.perform("unset")
    assert [read(file) for file in folder.iterdir()] == [site.original]


def test_a_copy_that_is_edited_during_the_run_is_not_deleted(tmp_path):
    site = Site(tmp_path, PROFILE, "SITE1=1\n")
    site.perform("set")
    planned = site.list_resources("unset")
    edit(site.copy, "", "SITE2=2\n")
    assert Status.FAILED in site.run(planned)
    site.perform("unset")
    assert read(site.file) == site.original + "SITE2=2\n"


@BOTH_FILES
@pytest.mark.parametrize("other_setting", ["", " SITE1=1"], ids=["without a copy", "with a copy"])
def test_the_exceptions_of_a_replaced_file_are_still_reported(tmp_path, path, other_setting):
    site = Site(tmp_path, path)
    edit(site.file, "", f"{site.prefix}no_proxy=localhost,.acme.test{other_setting}\n")
    site.perform("set")

    assert site.copy.exists() == bool(other_setting)
    assert list(find_lost_entries(CLUSTER, HOST, site.gather()).values()) == [[".acme.test"]]
