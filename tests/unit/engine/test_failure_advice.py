"""The fix for a failed host names the command that was run."""

from mesosctl.engine.failure_causes import advised_for, failure_of, lost, why_exiting


def test_a_service_that_keeps_exiting_is_repaired_by_the_command_that_installed_it() -> None:
    failure = failure_of(why_exiting("h1", "marathon", []), str)
    assert "`mesosctl bootstrap` again" in failure.fix
    assert "`mesosctl upgrade` again" in advised_for("upgrade", failure).fix


def test_other_failures_keep_their_fix() -> None:
    failure = failure_of(lost("h1"), str)
    assert advised_for("upgrade", failure) == failure
