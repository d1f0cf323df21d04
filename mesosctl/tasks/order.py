"""Decides which resources of a stage are applied before its packages."""

from mesosctl.facts import Facts
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.types import Archive, Resource
from mesosctl.tasks.mesos.python import choose_python


def goes_first(item: Resource, facts: Facts) -> bool:
    """Return whether a resource moves to the beginning of its stage.

    The runtime does so on a new host, which then compiles it while apt works. That needs an installed Python. A host
    without apt may even lack tar.
    """
    if isinstance(item, Archive) and item.warm_up and facts.is_new_host and facts.package_manager == "apt":
        python = choose_python(facts)
        return python is not None and python.path in dict(facts.pythons)
    return isinstance(item, FileCommand) and item.goes_first
