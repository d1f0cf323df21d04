"""Tests agents and the ways to apps by using them, for `mesosctl doctor` and `mesosctl verify`."""
