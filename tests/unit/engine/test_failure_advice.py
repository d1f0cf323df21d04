"""The fix for a failed host names the command that was run."""

from mesosctl.engine.failure_causes import (
    adapt_fix_to_command,
    make_connection_lost_error,
    make_crash_loop_error,
    to_host_failure,
)


def test_a_service_that_keeps_exiting_is_repaired_by_the_command_that_installed_it() -> None:
    failure = to_host_failure(make_crash_loop_error("h1", "marathon", []), str)
    assert "`mesosctl bootstrap` again" in failure.fix
    assert "`mesosctl upgrade` again" in adapt_fix_to_command("upgrade", failure).fix


def test_other_failures_keep_their_fix() -> None:
    failure = to_host_failure(make_connection_lost_error("h1"), str)
    assert adapt_fix_to_command("upgrade", failure) == failure


def test_a_missing_module_is_not_blamed_on_a_flag():
    error = make_crash_loop_error("h1", "marathon", ["ModuleNotFoundError: No module named 'mesosctl.runtime.x'"])
    assert error.cause == "keeps-ending"
    assert "the runtime or its Python is incomplete" in error.fix
