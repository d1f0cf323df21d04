"""The check of `mesosctl verify` that the files which mesosctl manages match the inventory.

`verify/managed_files.py` compares the files of all hosts beforehand, with the same dry run as `mesosctl plan`. The test
here reports the result for one host. Its docstring is its title in the report.
"""

from __future__ import annotations

from collections.abc import Mapping

import pytest

from mesosctl.model import Host as Node
from mesosctl.verify.checks import check
from mesosctl.verify.managed_files import FileComparison

TITLE = "Files"


@check()
@pytest.mark.usefixtures("host")  # so that an unreachable host is reported as such, and not as a failed check
def test_managed_files(node: Node, file_comparisons: Mapping[str, FileComparison]) -> None:
    """The files that mesosctl manages are as the inventory declares"""
    comparison = file_comparisons[node.name]

    faults = list(comparison.differences)
    if comparison.error:
        faults.append(f"the comparison failed: {' '.join(comparison.error.split())}")
    assert not faults, ", ".join(faults)

    if comparison.omission:
        pytest.skip(comparison.omission)
