"""`mesosctl explain docs/PAGE.md` prints the manual, also for a user who has no checkout."""

import tomllib
from pathlib import Path

import pytest
from click.testing import CliRunner

from mesosctl.cli.diagnose.explain import explain
from mesosctl.errors import UsageError
from mesosctl.inspection.explain import manual

ROOT = Path(__file__).parents[3]
PAGE = "# Jobs\n\n## Run `a` job\n\n```sh\n# a comment\n```\n\n### Details\n\nMore.\n\n## Other\n"


@pytest.fixture
def installed(tmp_path, monkeypatch):
    """Pretend that mesosctl is installed in a virtual environment, with a manual of two pages and a changelog."""
    folder = tmp_path / "share/doc/mesosctl"
    folder.mkdir(parents=True)
    (folder / "README.md").write_text("# Contents\n")
    (folder / "CHANGELOG.md").write_text("# Changelog\n\n## 1.2.0\n")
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
        ("CHANGELOG.md", "# Changelog\n\n## 1.2.0\n"),
        ("../../CHANGELOG.md#120", "## 1.2.0\n"),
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
    assert packaged == {ROOT / "CHANGELOG.md", *ROOT.glob("docs/**/*.md")}


@pytest.mark.parametrize("name", ["docs/jobs.md", "CHANGELOG.md"])
def test_a_checkout_prints_its_own_pages(name):
    assert manual.read(name) == (ROOT / name).read_text()


@pytest.mark.parametrize(
    ("name", "nearest"),
    [
        ("docs/proxi.md", "docs/proxy.md"),
        ("docs/reference/jobs.md", "docs/jobs.md, docs/reference/fields.md"),
        ("changelog.md", "CHANGELOG.md"),
        ("docs/teams.md", "docs/users.md"),
    ],
)
def test_an_unknown_page_gets_those_with_a_similar_name_or_title(name, nearest):
    with pytest.raises(UsageError) as caught:
        manual.read(name)
    assert caught.value.fix.startswith(f"did you mean {nearest}? ")
