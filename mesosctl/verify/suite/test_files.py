"""The check of `mesosctl verify` that the files which mesosctl manages match the inventory.

`verify/managed_files.py` compares the files of all hosts at once, with the same dry run as `mesosctl plan`. The test
here reports the result for one host. Its docstring is its title in the report.
"""

import pytest

from mesosctl.tasks.shared_files import advise_on_shared_files
from mesosctl.verify.checks import check
from mesosctl.verify.managed_files import FileComparison

TITLE = "Files"


@check()
@pytest.mark.usefixtures("host")  # so that an unreachable host is reported as such, and not as a failed check
def test_managed_files(file_comparison: FileComparison) -> None:
    """The files that mesosctl manages are as the inventory declares"""

    faults = list(file_comparison.differences)
    if file_comparison.error:
        faults.append(f"the comparison failed: {' '.join(file_comparison.error.split())}")
    advice = advise_on_shared_files(file_comparison.differences)
    assert not faults, ", ".join(faults) + (f"; {advice}" if advice else "")

    if file_comparison.omission:
        pytest.skip(file_comparison.omission)
