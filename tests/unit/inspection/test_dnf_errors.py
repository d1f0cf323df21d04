"""The hosts' scripts find the status and the repository in the errors of a fake dnf 4 and dnf 5."""

import os
import subprocess

import pytest

from mesosctl.resources.program import read_script

URL = "http://mirror.invalid/repodata/repomd.xml"
STATUS = f"Status code: 404 for {URL} (IP: 127.0.0.1)"
ERRORS = {
    "dnf4": f"Errors during downloading metadata for repository 'gone':\n  - {STATUS}\n"
    "Error: Failed to download metadata for repo 'gone': Cannot download repomd.xml\n",
    "dnf5": f"Updating and loading repositories:\n>>> {STATUS}   \n>>> Usable URL not found   \n"
    'Failed to download metadata (baseurl: "http://mirror.invalid/") for repository "gone": Usable URL not found\n',
}
SETUP = """
manager=dnf work=$PWD folder=$PWD source_seconds=60 limit=60
tell() { echo "$2"; }
say() { echo "$3"; }
"""


@pytest.mark.parametrize("version", ERRORS)
@pytest.mark.parametrize(
    ("script", "call", "expected"),
    [
        ("inspection/proxy/proxy_sources.sh", 'try_dnf_source gone; echo "$outcome"', f"status 404 from {URL}"),
        ("inspection/package_sources.sh", "try_repository gone url file", f"file|url|repository gone: {STATUS}"),
        (
            "resources/changes/packages.sh",
            "dnf_update 0",
            "the package source gone cannot be read (mesosctl check shows why)",
        ),
    ],
)
def test_a_missing_repository_is_explained(tmp_path, version, script, call, expected):
    (tmp_path / "dnf").write_text(f"#!/bin/sh\ncat >&2 <<'END'\n{ERRORS[version]}END\nexit 1\n")
    (tmp_path / "dnf").chmod(0o755)
    functions = read_script("resources/packages.sh") + read_script("resources/changes/package_locks.sh")
    functions += read_script(script).removesuffix("try_sources\n")

    done = subprocess.run(
        ["sh", "-c", functions + SETUP + call],
        cwd=tmp_path,
        env={"PATH": f"{tmp_path}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.stdout == f"{expected}\n"
