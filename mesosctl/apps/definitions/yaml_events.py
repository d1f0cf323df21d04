"""Runs the YAML parser over the text of a file with definitions."""

from collections.abc import Iterator
from itertools import islice
from typing import Any

import yaml

_MAX_LENGTH_FOR_SLOW_PARSER = 128 * 1024


def read_events(text: str) -> Iterator[Any]:
    """Yield the parser's events. Raises yaml.YAMLError at a syntax error.

    libyaml rejects a few things that PyYAML's own, much slower parser accepts, such as `{EMPTY:, A: b}`. Earlier
    releases used that parser, so it takes over where libyaml fails in a small file.
    """
    count = 0
    try:
        for event in yaml.parse(text, yaml.CSafeLoader):
            yield event
            count += 1
    except yaml.MarkedYAMLError as error:
        if len(text) > _MAX_LENGTH_FOR_SLOW_PARSER:
            raise
        try:
            yield from islice(yaml.parse(text, yaml.SafeLoader), count, None)
        except (yaml.YAMLError, ValueError) as second_error:
            # Report libyaml's error, for which there is advice, unless the second parser has got past it.
            first_mark, second_mark = error.problem_mark, getattr(second_error, "problem_mark", None)
            if first_mark and second_mark and second_mark.line > first_mark.line:
                raise
            raise error from None
