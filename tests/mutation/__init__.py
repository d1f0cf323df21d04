"""Measures how many broken safety rules the unit tests notice. See tests/README.md."""
