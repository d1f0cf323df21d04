"""Keeps the failed checks of `verify` cheap in a process that has imported all unit tests."""

import inspect

import pytest


@pytest.fixture(autouse=True, scope="module")
def indexed_modules():
    """Let `inspect` index the files of all imported modules, which it does when it meets an unknown file.

    pytest needs that index to report a failure. Each process that `verify` forks would otherwise build its own.
    """
    inspect.getmodule(compile("", "unknown.py", "exec"))
