"""Looks up fields, inventory keys and pages of the manual, for `mesosctl explain`."""
