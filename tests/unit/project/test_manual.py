"""The commands and inventories that a reader copies from the manual are accepted."""

import re
import textwrap
from collections.abc import Iterator
from pathlib import Path

import click
import pytest
import yaml

from mesosctl.inventory.initial import generate_inventory, parse_given_hosts
from mesosctl.inventory.load import read_bytes
from tests.helpers.repository.advice import commands_in, parse
from tests.helpers.repository.markdown import CODE_BLOCK

ROOT = Path(__file__).parents[3]
GUIDES = sorted(ROOT.glob("docs/*.md"))
REFERENCE = sorted(ROOT.glob("docs/reference/*.md"))
PAGES = [ROOT / "README.md", ROOT / "CHANGELOG.md", *GUIDES, *REFERENCE, *sorted(ROOT.glob("examples/*/README.md"))]

SHELL_COMMAND = re.compile(r"(?:^ *|\$ |\| |&& )(mesosctl .*?)(?= +(?:[#|&<>]|2>)|$)", re.MULTILINE)

OTHER_YAML = {
    "id",
    "healthChecks",
    "constraints",
    "services",
    "labels",
    "portMappings",
    "upgradeStrategy",
    "volumes",
    "mesosctl_cluster",
    "mesosctl_host",
    "mesosctl",
    "h1",
}
"""The first keys of blocks that are no inventory: definitions of apps, Ansible's variables, and messages."""


def code_blocks(page: str) -> list[str]:
    return [textwrap.dedent(match["fenced"] or match["indented"]) for match in CODE_BLOCK.finditer(page)]


def commands(page: str) -> Iterator[list[str]]:
    """Yield the arguments of each command, whether it is in a block or in a sentence."""
    spans = re.findall(r"`([^`]+)`", CODE_BLOCK.sub("", page))
    for code in [*code_blocks(page), *(span.replace("\n", " ").replace(r"\|", "|") for span in spans)]:
        for command in SHELL_COMMAND.findall(code):
            yield from commands_in(f"`{command}`")


def inventories(page: str) -> Iterator[str]:
    """Yield each inventory, or part of one. A block that repeats one key lists alternatives, one on each line."""
    # The examples of docs/reference/fields.md are apps. test_field_reference.py checks them.
    if page.startswith("# Fields of apps"):
        return
    for block in code_blocks(page):
        keys = re.findall(r"^(\w+):\s", block, re.MULTILINE)
        if re.match(r"(#.*\n)*\w+:\s", block) and keys[0] not in OTHER_YAML:
            yield from block.splitlines() if keys.count(keys[0]) > 1 else [block]


def errors_in(example: str, folder: Path) -> list[str]:
    """Validate an example, after adding the hosts and checksums that it leaves out. Its files need not exist."""
    document = yaml.safe_load(re.sub(r"sha256: \w*…", "sha256: " + "a" * 64, example))
    if "hosts" in document:
        roles = ["zookeeper", "master", "marathon", "agent"]
        document["hosts"].setdefault("m1", {"address": "10.0.0.11", "roles": roles, "zookeeper_id": 1})
    elif "masters" not in document:
        document |= {"masters": ["10.0.0.11"], "agents": ["10.0.0.21", "10.0.0.22"], "monitors": ["10.0.0.11"]}
    loaded = read_bytes(yaml.safe_dump(document).encode(), folder / "inventory.yaml", require_secrets=False)
    missing_file = re.compile(rf"{re.escape(str(folder))}/.*(No such file or directory|does not exist)$")
    return [problem.message for problem in loaded.errors if not missing_file.search(problem.message)]


def test_every_command_parses() -> None:
    examples = [(page, words) for page in PAGES for words in commands(page.read_text())]
    assert len(examples) > 300
    wrong = []
    for page, words in examples:
        try:
            parse(words)
        except click.UsageError as error:
            wrong.append(f"{page.relative_to(ROOT)}: mesosctl {' '.join(words)}: {error.message}")
    assert not wrong, "\n".join(wrong)


def test_every_inventory_is_valid(tmp_path: Path) -> None:
    examples = [(page, example) for page in PAGES for example in inventories(page.read_text())]
    assert len(examples) > 25
    wrong = [f"{page.relative_to(ROOT)}: {error}" for page, text in examples for error in errors_in(text, tmp_path)]
    assert not wrong, "\n".join(wrong)


def test_every_part_of_an_inventory_fits_the_file_that_init_writes(tmp_path: Path) -> None:
    hosts = parse_given_hosts(["m1=10.0.0.11", "m2=10.0.0.12", "m3=10.0.0.13", "a1=10.0.0.21", "a2=10.0.0.22"])
    written = yaml.safe_load(generate_inventory("demo", hosts, secure=True))
    examples = [(page, yaml.safe_load(example)) for page in PAGES for example in inventories(page.read_text())]
    # An example with its own masters is a whole inventory.
    parts = [(page, part) for page, part in examples if "masters" not in part]
    assert {"ingresses", "monitors"} <= {key for _, part in parts for key in part}

    wrong = []
    for page, part in parts:
        # The settings of monitoring build on the example that turns it on.
        base = written | {"monitors": ["m1"]} if "monitoring" in part else written
        errors = errors_in(yaml.safe_dump(merge_sections(base, part), allow_unicode=True), tmp_path)
        # A reader who pastes several keys must not get a duplicate that changes nothing.
        if len(part) > 1:
            errors += [f"`{key}` is repeated" for key in part if part[key] == written.get(key)]
        wrong += [f"{page.relative_to(ROOT)}: {error}" for error in errors]
    assert not wrong, "\n".join(wrong)


def merge_sections(present: object, added: object) -> object:
    """Add an example to an inventory as the manual says: sections with the same key become one."""
    if isinstance(present, dict) and isinstance(added, dict):
        return present | {key: merge_sections(present.get(key), value) for key, value in added.items()}
    return added


def is_open(example: str) -> bool:
    """Whether it describes hosts that would get no passwords. Other parts of an inventory say nothing about that."""
    document = yaml.safe_load(example)
    own_passwords = ("agents: agent", "http_credentials:", "zookeeper: {credentials:")
    has_own_passwords = all(key in example for key in own_passwords)
    return not document.get("secure", True) and not has_own_passwords


def test_no_example_leads_to_a_cluster_without_passwords() -> None:
    pages = [*PAGES, *sorted(ROOT.glob("roles/**/README.md"))]
    examples = [(page, example) for page in pages for example in inventories(page.read_text())]
    examples += [(file, file.read_text()) for file in ROOT.glob("inventory.*.yaml")]
    assert any("hosts" in yaml.safe_load(example) for _, example in examples)
    assert [f"{page.relative_to(ROOT)}:\n{example}" for page, example in examples if is_open(example)] == []


def test_ansibles_examples_have_passwords_too() -> None:
    """Ansible's groups are like `hosts`: they bring no defaults."""
    blocks = [block for page in [*PAGES, *ROOT.glob("roles/**/README.md")] for block in code_blocks(page.read_text())]
    examples = [yaml.safe_load(block) for block in blocks if re.search(r"^mesosctl_cluster:", block, re.MULTILINE)]
    assert examples
    for example in examples:
        assert not is_open(yaml.safe_dump({"hosts": {}, **example["mesosctl_cluster"]})), example


@pytest.mark.parametrize("example", ["hosts: {}\nsecure: false", "masters: [m1]\nsecure: false"])
def test_an_open_example_is_noticed(example: str) -> None:
    assert is_open(example)


def test_commands_are_found_in_sentences_tables_and_pipes() -> None:
    page = "Run `mesosctl\nplan`.\n\n| `mesosctl a \\| mesosctl b -` |\n\n    cat x | mesosctl c && mesosctl d  # e\n"
    assert sorted(commands(page)) == [["a"], ["b", "-"], ["c"], ["d"], ["plan"]]


@pytest.mark.parametrize("line", ["secur: true", "ingress: {http_port: eighty}"])
def test_a_wrong_inventory_is_noticed(line: str, tmp_path: Path) -> None:
    [example] = inventories(f"Add this:\n\n    {line}\n")
    assert errors_in(example, tmp_path)


def test_no_example_needs_a_login_as_root() -> None:
    """Many readers can only log in with an account that has sudo."""
    as_root = re.compile(r"\b(ssh|scp) .*\broot@")
    assert [page.name for page in PAGES if any(map(as_root.search, code_blocks(page.read_text())))] == []
