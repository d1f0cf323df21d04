"""The search that masking relies on misses nothing."""

from string import ascii_letters

from mesosctl.support.substrings import PIECE_LENGTH, Substrings


def test_strings_of_any_length_are_found_at_any_position():
    strings = [ascii_letters[:length] for length in range(3 * PIECE_LENGTH, 0, -1)]
    search = Substrings(strings)
    for index, string in enumerate(strings):
        for offset in range(2 * PIECE_LENGTH):
            assert search.find_in("." * offset + string) == strings[index:]
