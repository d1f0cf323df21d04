"""What tests need of the machine. A test whose need is not met is skipped, and `tests.left_out` reports that."""

from __future__ import annotations

import functools
import os
import shutil
import subprocess
import sys
from fnmatch import fnmatch
from pathlib import Path

import pytest

LINUX = "Linux"
ROOT = "root"
HOSTS = "local hosts"
"""Root with all rights, as labs, Docker engines and namespaces need it."""

OF_MODULES = {
    "cluster/*": (HOSTS,),
    "integration/*": (LINUX,),
    "integration/test_group_users": (HOSTS,),
    "integration/test_ingress*": (ROOT, "haproxy", "curl"),
    "integration/test_isolation": (HOSTS,),
    "integration/test_name_lookups": (HOSTS, "busybox", "unbound"),
    "integration/test_names*": (HOSTS, "haproxy", "unbound"),
    "integration/test_proxy_trial": ("tinyproxy", "curl", "git", "strace"),
}
"""Any other word than the three above is a program, or the path of a file."""


def require(*needs: str) -> None:
    """Skip the running test unless the machine has all of these."""
    for need in needs:
        if lacking := _lacking(need):
            pytest.skip(f"needs {lacking}")


def of_module(module: str) -> list[str]:
    return [need for pattern, needs in OF_MODULES.items() if fnmatch(module, pattern) for need in needs]


@functools.cache
def _lacking(need: str) -> str:
    if need == HOSTS:
        return subprocess.check_output(["sh", Path(__file__).with_name("why-no-hosts.sh")], text=True).strip()
    if need == LINUX:
        is_present = sys.platform == "linux"
    elif need == ROOT:
        is_present = os.geteuid() == 0
    elif need.startswith("/"):
        is_present = Path(need).exists()
    else:
        is_present = shutil.which(need) is not None
    return "" if is_present else need
