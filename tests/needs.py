"""What tests need of the machine. A test whose need is not met is skipped, and `tests.left_out` reports that."""

from __future__ import annotations

import functools
import os
import shutil
import subprocess
import sys
import sysconfig
from fnmatch import fnmatch
from pathlib import Path

import pytest

LINUX = "Linux"
ROOT = "root"
HOSTS = "local hosts"
"""Root with all rights, as it takes for labs, Docker engines, namespaces and looking into other users' processes."""

OF_TESTS = {
    "cluster/": (HOSTS,),
    "integration/": (LINUX,),
    "integration/test_access.py::*through_a_container": (HOSTS,),
    "integration/test_agent_recovery.py::*_disk": (HOSTS,),
    "integration/test_cli_app.py::test_over_ssh": (ROOT, "/usr/sbin/sshd"),
    "integration/test_cli_release": (ROOT, "haproxy"),
    "integration/test_collection": (HOSTS,),
    "integration/test_forwarder": (HOSTS,),
    "integration/test_group_users": (HOSTS,),
    "integration/test_ingress": (ROOT, "haproxy", "curl"),
    "integration/test_isolation": (HOSTS,),
    "integration/test_marathon_health": ("socat", "openssl"),
    "integration/test_marathon_https": ("keytool",),
    "integration/test_name_lookups": (HOSTS, "busybox", "unbound"),
    "integration/test_names": (HOSTS, "haproxy", "unbound"),
    "integration/test_nested.py::test_it_is_*its_parent": (HOSTS,),
    "integration/test_offline_apt": ("apt-get", "gpg"),
    "integration/test_persistent_volume.py::test_a_pod": (HOSTS,),
    "integration/test_proxy_ca.py::test_downloads": (ROOT, "squid"),
    "integration/test_proxy_trial": ("tinyproxy", "curl", "git", "strace"),
    "integration/test_pymesos": ("gcc", f"{sysconfig.get_path('include')}/Python.h"),
    "integration/test_task_processes.py::*its_secrets": (HOSTS,),
    "integration/test_task_user": (HOSTS,),
    "integration/*_of_another_user": (HOSTS,),
    "unit/cli/test_lab.py::test_an_engine_ends": (HOSTS,),
    "unit/components/*::test_apaches_start_scripts_are_replaced": (ROOT,),
    "unit/components/*::test_an_expired_key": ("gpgv",),
    "unit/components/*::test_git_reads": ("git",),
    "unit/components/*::test_hosts_without_systemd_get": ("shellcheck",),
    "unit/protocol/test_golden_replay.py::*agent/GET_files_browse": (ROOT,),  # the recorded files belong to root
    "unit/protocol/test_golden_replay.py::*agent/LIST_FILES": (ROOT,),
    "unit/transport/test_openssh.py::test_any_lines": (ROOT,),  # our default login is root, that of ssh is the user
}
"""By the beginning of a test's id. Any other word than the three above is a program, or the path of a file."""


def require(*needs: str) -> None:
    """Skip the running test unless the machine has all of these."""
    for need in needs:
        if lacking := _lacking(need):
            pytest.skip(f"needs {lacking}")


def of_test(node_id: str) -> list[str]:
    return [need for start, needs in OF_TESTS.items() if fnmatch(node_id, f"tests/{start}*") for need in needs]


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
