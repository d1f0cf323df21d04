"""Reads files with definitions as `app apply` does when it is given no id."""

from collections.abc import Iterable

from mesosctl.apps.definitions.files import Definition, read, with_own_id


def load(sources: Iterable[str]) -> list[Definition]:
    return [with_own_id(definition) for source in sources for definition in read(source)]
