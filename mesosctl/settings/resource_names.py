"""Recognizes a name of an agent's resource that is probably a misspelling of a standard one, such as `cpu`."""

import re

from mesosctl.settings.problem import find_closest_match

STANDARD_RESOURCES = ("cpus", "mem", "disk", "gpus", "ports")
_SYNONYMS = {
    "cpus": ("cpu", "core", "cores", "vcpu", "vcpus", "cpucores", "cpucount", "processors"),
    "mem": ("memory", "ram"),
    "disk": ("disks", "diskspace", "disksize", "storage"),
    "gpus": ("gpu", "gpucount"),
    "ports": ("port", "portrange"),
}
_OTHER_PROCESSORS = re.compile(r"[a-bd-fh-z]pus?")
"""Matches `tpus`, `npus` and the like, which resemble `cpus` but are resources in their own right."""


def find_intended_resource(name: str) -> str:
    """Return the standard resource that a name probably stands for, or "" if it is standard or clearly custom."""
    word = re.sub(r"[_.-]|[_.-]?[mg]i?b$", "", name.lower())
    if name in STANDARD_RESOURCES or _OTHER_PROCESSORS.fullmatch(word):
        return ""
    for resource, synonyms in _SYNONYMS.items():
        if word in synonyms or sorted(word) == sorted(resource):
            return resource

    closest = find_closest_match(word, (*STANDARD_RESOURCES, "memory"))
    # A longer name such as `gpu_mem` or `ssd_disk` is deliberate.
    if not closest or len(word) > len(closest) + 1:
        return ""
    return "mem" if closest == "memory" else closest
