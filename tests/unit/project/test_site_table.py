"""The gate's labs differ, and the slow tier has every pair of a site's values."""

from itertools import combinations, product

from tests.helpers.sites.site_table import GATE, PAIRS, Control, Downloads, Listing, Login

COLUMNS = (Listing, Control, Login, Downloads)


def test_no_two_labs_of_the_gate_are_alike():
    assert len(set(GATE.values())) == len(GATE)


def test_every_value_occurs_in_the_gate():
    assert {value for layout in GATE.values() for value in layout} == {value for column in COLUMNS for value in column}


def test_every_pair_of_values_occurs_in_the_slow_tier():
    possible = {pair for first, second in combinations(COLUMNS, 2) for pair in product(first, second)}
    assert {pair for layout in PAIRS for pair in combinations(layout, 2)} == possible
