"""A simulation of good and bad releases. `test_invariants.py` explains how its parts fit together."""
