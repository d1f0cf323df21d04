"""Marathon accepts the apps, pods and jobs that the guides show."""

import re
from pathlib import Path

import pytest
import yaml

from mesosctl.apps.definitions.documents import parse_text
from tests.unit.apps.definitions.definition_examples import admit_definition, complete, get_kind, list_unknown_fields

DOCS = Path(__file__).parents[4] / "docs"
DEFINITION_KEYS = {"id", "labels", "healthChecks", "constraints"}
"""A block with one of these keys is a definition or a part of one. The other blocks are inventories."""


@pytest.mark.parametrize("page", ["apps", "releases", "secrets", "jobs", "ingress", "names", "volumes"])
def test_every_definition_in_a_guide_is_accepted(page):
    blocks = re.findall(r"^```yaml\n(.*?)^```", (DOCS / f"{page}.md").read_text(), re.MULTILINE | re.DOTALL)
    documents = [document for block in blocks for document in re.split(r"^---\n", block, flags=re.MULTILINE)]
    examples = [document for document in documents if DEFINITION_KEYS & yaml.safe_load(document).keys()]
    assert examples

    for example in examples:
        variables = dict.fromkeys(re.findall(r"\$\{var\.(\w+)\}", example), "1")
        [body] = parse_text(example, f"{page}.md", variables).documents
        if not body.keys() & {"cmd", "container", "containers", "run", "apps"}:
            body = complete("app", example)
        for definition in body.get("apps", [body]):  # a group is checked app by app
            kind = get_kind(definition)
            admit_definition(kind, definition)
            assert list_unknown_fields(kind, definition) == [], example
