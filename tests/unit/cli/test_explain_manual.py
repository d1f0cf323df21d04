"""`mesosctl explain docs/PAGE.md` prints the manual, also for a user who has no checkout."""

import tomllib
from pathlib import Path

import pytest
from click.testing import CliRunner

from mesosctl.cli.diagnose.explain import explain
from mesosctl.errors import UsageError
from mesosctl.inspection.explain import manual
from mesosctl.inspection.explain.former_pages import FORMER_PAGES

ROOT = Path(__file__).parents[3]
PAGE = "# Jobs\n\n## Run `a` job\n\n```sh\n# a comment\n```\n\n### Details\n\nMore.\n\n## Other\n"


@pytest.fixture
def installed(tmp_path, monkeypatch):
    """Pretend that mesosctl is installed in a virtual environment, with a manual of two pages."""
    folder = tmp_path / "share/doc/mesosctl"
    folder.mkdir(parents=True)
    (folder / "README.md").write_text("# Contents\n")
    (folder / "jobs.md").write_text(PAGE)
    monkeypatch.setattr(
        manual, "__file__", str(tmp_path / "lib/python3.11/site-packages/mesosctl/inspection/explain/manual.py")
    )


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("docs", "# Contents\n"),
        ("docs/jobs.md", PAGE),
        ("docs/jobs", PAGE),
        ("jobs.md#other", "## Other\n"),
        ("docs/jobs.md#run-a-job", "## Run `a` job\n\n```sh\n# a comment\n```\n\n### Details\n\nMore.\n"),
    ],
)
def test_an_installed_package_prints_a_page_or_a_section(installed, name, text):
    assert CliRunner().invoke(explain, [name], catch_exceptions=False).output == text


@pytest.mark.parametrize(
    ("name", "advice"),
    [("docs/job.md", "docs/jobs.md"), ("docs/jobs.md#x", "run-a-job, other"), ("docs/../../x", "explain docs")],
)
def test_a_wrong_name_gets_advice(installed, name, advice):
    with pytest.raises(UsageError) as caught:
        manual.read(name)
    assert advice in caught.value.fix


def test_the_package_contains_every_page():
    data_files = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["setuptools"]["data-files"]
    packaged = {page for patterns in data_files.values() for pattern in patterns for page in ROOT.glob(pattern)}
    assert packaged == set(ROOT.glob("docs/**/*.md"))


def test_a_checkout_prints_its_own_pages():
    assert manual.read("docs/jobs.md") == (ROOT / "docs/jobs.md").read_text()


def test_every_page_name_of_every_release_is_answered():
    _comment, *names = (ROOT / "tests/data/released-pages.txt").read_text().splitlines()
    assert "docs/teams.md" in names
    for name in names:
        assert manual.read(name).startswith("#"), name


def test_a_former_page_leads_to_its_section_or_else_to_its_successor():
    assert manual.read("docs/teams.md#share-the-cas-key").startswith("## Share the CA's key\n")
    assert manual.read("docs/teams.md#no-such-section") == manual.read("docs/users.md")
    assert manual.read("docs/takeover.md").startswith("## Take over a cluster\n")


def test_no_former_name_hides_a_page():
    assert [name for name in FORMER_PAGES if (ROOT / "docs" / name).exists()] == []
