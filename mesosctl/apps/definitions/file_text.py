"""Decodes and parses the bytes of a file that defines apps or jobs, and checks it for invisible characters.

Text that was pasted from a web page or a chat often contains no-break or zero-width spaces. Such a character can
silently change a key, or cause a syntax error that nobody can see. So this module reports the character and its
position.

`normalize_invisible_characters(text)` returns the text as a person sees it, with those characters removed or replaced
by ordinary spaces. This module parses both versions of the text to tell whether an invisible character matters.
"""

import re
from itertools import islice
from typing import Any

from mesosctl.apps.definitions.documents import DefinitionText, parse_text
from mesosctl.apps.definitions.variables import NO_VARIABLES, Variables
from mesosctl.errors import UsageError
from mesosctl.support import user_files
from mesosctl.support.file_structure import check_value_count
from mesosctl.support.text import find_invisible_characters, normalize_invisible_characters

_MAX_WARNINGS = 10
"""At most this many invisible characters are reported. A pasted file may have one in every line."""
_LINE_END = re.compile(r"\r\n?|\n")


def parse_file_content(data: bytes, name: str, variables: Variables = NO_VARIABLES) -> DefinitionText:
    """Parse the bytes of a file, and return its documents with warnings. `name` is the file's name in messages.

    An invisible character is an error if it changes how the file is parsed. Inside a string value, such a character may
    be intended, and causes only a warning. Raises UsageError with the position of an error.
    """
    text = user_files.decode(data, name)
    if text.isascii():
        return parse_text(text, name, variables)

    # The search for invisible characters is too slow for an oversized text.
    check_value_count(text, name)
    invisible = list(islice(find_invisible_characters(_LINE_END.split(text)), _MAX_WARNINGS))
    if not invisible:
        return parse_text(text, name, variables)

    # Prepare one error for all invisible characters. The error has the position of the first character, and lists the
    # other characters on further lines.
    problems = [(f"{name}:{place.line}:{place.column}", f"{place.description}; {place.fix}") for place in invisible]
    where, problem = problems[0]
    other_problems = [f"{position}: {message}" for position, message in problems[1:]]
    invisible_error = UsageError("\n".join([problem, *other_problems]), where=where)

    try:
        parsed = parse_text(text, name, variables)
    except UsageError:
        # Parse again without the invisible characters. If that fails too, the file has a real syntax error, and this
        # call raises it. Otherwise the invisible characters were the cause.
        parse_text(normalize_invisible_characters(text), name, variables)
        raise invisible_error from None

    if _looks_different(parsed.documents, text, name, variables):
        raise invisible_error
    return parsed._replace(warnings=(f"{where}: {problem}", *other_problems, *parsed.warnings))


def _looks_different(parsed: list[Any], text: str, name: str, variables: Variables) -> bool:
    """Return whether the invisible characters have changed any keys, types or words in the `parsed` documents.

    To find out, `text` is parsed again without those characters. If that second parse fails, there is nothing to
    compare, and the result is False.
    """
    try:
        return _normalize_appearance(parsed) != _normalize_appearance(
            parse_text(normalize_invisible_characters(text), name, variables).documents
        )
    except UsageError:
        return False


def _normalize_appearance(value: object) -> object:
    """Return a simplified copy of a document, so that comparisons ignore invisible characters inside string values.

    String values become lists of words. Keys stay unchanged. Other values become their `repr`, so that 1, 1.0 and True
    differ.
    """
    if isinstance(value, dict):
        return {key: _normalize_appearance(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_normalize_appearance(item) for item in value]
    return normalize_invisible_characters(value).split() if isinstance(value, str) else repr(value)
