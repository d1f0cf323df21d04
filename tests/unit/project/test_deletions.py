"""The product deletes folders only with `delete_tree`, which enters no mount."""

import re
from pathlib import Path

import pytest

import mesosctl

PACKAGE = Path(mesosctl.__file__).parent
RECURSIVE_DELETION = re.compile(
    r"""
    \brm\b [^;&|]*? [\s"'] (-[dfv]*[rR][dfv]*|--recursive) \b
    | [\s"'] --?delete (?![\w-])
    | -exec(dir)?\ rm\b | \bxargs\b .* \brm\b
    | \buserdel\b .* \ (-r|--remove)\b
    | \brmtree\b | \bshutil\.move\b | top_?down=False | state:\ absent
    """,
    re.VERBOSE,
)
CANDIDATE = re.compile("rm|del|move|down|absent")
"""A quick test, which spares most lines the slow one."""
EXCEPTIONS = {
    "the guards": {"resources/trees.sh": 1, "shared/trees.py": 1},
    "a private temporary folder with a random name, which the same program has just made": {
        "inspection/package_sources.sh": 1,
        "inspection/proxy/proxy_env.sh": 1,
        "inspection/proxy/proxy_sources.sh": 1,
        "operations/bundles/offline_look.sh": 1,
        "operations/storage/volume_target.py": 1,
        "resources/updates.sh": 1,
        "tasks/packages/apt_key.py": 1,
        "tasks/packages/rpm_key.sh": 1,
        "transport/openssh/process.py": 2,
    },
    "device files in an archive that was just unpacked": {"operations/storage/volume_data.py": 1},
    "only the files directly in a folder": {"tasks/zookeeper/move.sh": 1},
    "only empty folders": {"operations/storage/volume_swap.py": 1},
    "`docker rm`": {"tasks/docker/containers.py": 1},
    "the build of an image": {"lab/files/setup.sh": 1, "lab/files/user_image.dockerfile": 1, "lab/image.py": 1},
    "a test's own files": {"../roles/molecule/destroy.yml": 1},
}
"""For each reason, how many lines of a file may match."""


def test_no_other_code_deletes_a_folder():
    counts = {}
    for folder in (".", "../roles", "../plugins", "../playbooks"):
        for path in PACKAGE.joinpath(folder).rglob("*"):
            if not path.is_file() or "__pycache__" in path.parts or path.suffix == ".md":
                continue
            lines = filter(CANDIDATE.search, path.read_text(errors="replace").splitlines())
            if count := sum(bool(RECURSIVE_DELETION.search(line)) for line in lines):
                counts[str(path.relative_to(PACKAGE))] = count

    allowed = {name: count for files in EXCEPTIONS.values() for name, count in files.items()}
    assert counts == allowed, "use delete_tree, from shared/trees.py or resources/trees.sh"


@pytest.mark.parametrize(
    "line",
    [
        'rm -f --one-file-system -R "$folder"',
        'run(["rm", "-fr", folder])',
        'find "$1" -xdev -delete',
        "find . -type f | xargs rm",
        "rsync -a --delete a/ b/",
        "from shutil import rmtree",
    ],
)
def test_the_usual_ways_to_delete_a_folder_are_recognised(line):
    assert CANDIDATE.search(line)
    assert RECURSIVE_DELETION.search(line)
