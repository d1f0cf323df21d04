"""Each tier names the tests that it skipped, and in CI fails because of them."""

from tests.helpers.tiers import left_out


def test_a_skipped_test_is_named_and_fails_only_a_complete_run(tmp_path, capsys):
    report = tmp_path / "report.xml"
    case = '<testcase classname="tests.unit.test_a.TestB" name="test_c">{}</testcase>'
    report.write_text(case.format(""))
    assert left_out.main(["--complete", str(report)]) == 0

    report.write_text(case.format('<skipped message="needs root"/>'))
    assert left_out.main([str(report)]) == 0
    assert "1  needs root: test_a\n" in capsys.readouterr().out
    assert left_out.main(["--complete", str(report)]) == 1
