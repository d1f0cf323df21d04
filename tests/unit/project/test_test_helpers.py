"""What tests share has one home, outside the test modules."""

import re
from pathlib import Path

TESTS = Path(__file__).parents[2]


def files_with(pattern):
    expression = re.compile(pattern, re.MULTILINE)
    return {str(path.relative_to(TESTS)) for path in TESTS.rglob("*.py") if expression.search(path.read_text())}


def test_nothing_is_imported_from_a_test_module():
    assert not files_with(r"^\s*(from|import) tests\b.*\btest_")


def test_no_test_has_its_own_loop_with_a_deadline():
    """Use `tests.helpers.waiting`."""
    own = files_with(r"^\s*(end|deadline) = time\.monotonic\(\) \+")
    assert not {name for name in own if Path(name).name.startswith(("test_", "conftest"))}


def test_no_unit_test_decides_by_itself_to_be_skipped():
    """`make test` is the same for everybody. Use `pytest.mark.needs`, which moves a test to `make test-programs`."""
    skipping = files_with(r"pytest\.(skip|importorskip|mark\.skip)|needs\.require\(")
    assert not {name for name in skipping if name.startswith("unit/")}


def test_no_test_reads_the_counter_of_a_mock():
    """It loses calls that threads make at the same time. Use `len(mock.call_args_list)`."""
    assert not files_with(r"\.(call|await)_count\b")
