"""dnf upgrades OpenSSH whenever an installation upgrades OpenSSL. It works on a folder in place of a host."""

import io
import subprocess
import tarfile
from base64 import b64encode
from pathlib import Path

import pytest

from mesosctl.engine.scripts import TELL, render_script
from mesosctl.facts.answer import PrintedValues
from mesosctl.operations.parts import package_removals
from mesosctl.resources.program import assemble_program
from tests.helpers.sites.repositories import needs_dnf, rpm_repository

pytestmark = [pytest.mark.slow, needs_dnf]

OLD = {"openssl-libs-3.0": "", "openssh-server-8.7": ""}
NEW = {"openssl-libs-3.5": "", "openssh-server-9.9": "", "python-3.12": "Requires: openssl-libs >= 3.5", "tar-1": ""}


@pytest.fixture(scope="module")
def rpms(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("rpms")
    rpm_repository(folder / "old", OLD, signed=False)
    rpm_repository(folder / "new", NEW, signed=False)
    return folder


@pytest.fixture
def root(rpms: Path, tmp_path: Path) -> Path:
    """A system with the old packages. Without `best`, dnf does not upgrade what it is asked to install."""
    (tmp_path / "repos").mkdir()
    (tmp_path / "repos/new.repo").write_text(f"[new]\nbaseurl=file://{rpms}/new\ngpgcheck=0\n")
    options = f"--installroot={tmp_path}/root --releasever=9 --noplugins --setopt=best=0"
    wrappers = {"dnf": f"{options} --setopt=reposdir={tmp_path}/repos", "rpm": f"--root={tmp_path}/root"}
    for name, arguments in wrappers.items():
        (tmp_path / name).write_text(f'#!/bin/sh\nexec /usr/bin/{name} {arguments} "$@"\n')
        (tmp_path / name).chmod(0o755)
    subprocess.run([tmp_path / "dnf", "-qy", "install", *(rpms / "old").rglob("*.rpm")], check=True)
    return tmp_path


def run(root: Path, *body: str, write: bool = False) -> PrintedValues:
    program = assemble_program([TELL, f"PATH={root}:$PATH limit=120\n", *body], nonce="n", write=write)
    answer = PrintedValues("n")
    for line in subprocess.check_output(["sh", "-s"], input=program, text=True).splitlines():
        answer.add_line(line)
    assert answer.complete
    return answer


@pytest.mark.parametrize(
    ("name", "upgraded", "versions"),
    [("python", ("openssh-server", "openssl-libs"), "3.5 9.9"), ("tar", (), "3.0 8.7")],
)
def test_upgrades_are_foreseen_and_made_together(root: Path, name: str, upgraded: tuple[str], versions: str) -> None:
    foreseen = package_removals.parse_answer(
        run(root, render_script("operations/parts/package_removals.sh", {"manager": "dnf", "names": f"{name} other"}))
    )
    assert (foreseen.upgraded, foreseen.unforeseen) == (upgraded, ("other",))
    query = f"$(rpm -q --qf '%{{VERSION}} ' openssl-libs openssh-server)$(missing dnf {name})"
    answer = run(root, f'add_packages 0 dnf {name} ""\ntell versions "{query}"\n', write=True)
    assert answer.first("versions").strip() == versions


def test_release_10_0_gets_the_openssl_that_later_packages_need(root: Path) -> None:
    rpm_repository(root / "el10", {"openssl-libs-3.2.2.el10": ""}, signed=False)
    subprocess.run([root / "dnf", "-qy", "install", *(root / "el10").rglob("*.rpm")], check=True)
    values = {"manager": "dnf", "names": "tar"}
    foreseen = package_removals.parse_answer(run(root, render_script("operations/parts/package_removals.sh", values)))
    assert foreseen.upgraded == ("openssh-server", "openssl-libs")

    query = "$(rpm -q --qf '%{VERSION} ' openssl-libs openssh-server)"
    answer = run(root, f'add_packages 0 dnf tar ""\ntell versions "{query}"\n', write=True)
    assert answer.first("versions").strip() == "3.5 9.9"


@pytest.mark.parametrize("has_openssh", [True, False])
def test_a_bundle_must_have_openssh_to_upgrade_openssl(root: Path, rpms: Path, has_openssh: bool) -> None:
    excluded = [] if has_openssh else ["--excludes=*openssh*"]
    subprocess.run(["createrepo_c", "--quiet", *excluded, f"--outputdir={root}", rpms / "new"], check=True)
    index = io.BytesIO()
    with tarfile.open(fileobj=index, mode="w:gz") as archive:
        archive.add(root / "repodata", "repodata")
    values = {"manager": "dnf", "index": b64encode(index.getvalue()).decode(), "names": "python", "source": str(root)}
    # dnf would put the bundle's folders below its root
    (root / "root/tmp").symlink_to("/tmp")
    answer = run(
        root,
        render_script("operations/bundles/offline.sh", {}),
        render_script("operations/bundles/offline_look.sh", values),
    )
    assert ("openssh-server" in "\n".join(answer.all("table"))) is has_openssh
    assert len(answer.all("conflict")) == (0 if has_openssh else 1)
