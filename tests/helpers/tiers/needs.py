"""What tests need of the machine. A test whose need is not met is skipped, and `left_out` reports that.

A single test declares its needs with `@pytest.mark.needs(…)`. `make test` leaves out unit tests with that mark on every
machine, so that it is the same for everybody, and `make test-programs` runs them.
"""

from __future__ import annotations

import functools
import importlib.util
import os
import shutil
import socket
import subprocess
import sys
from fnmatch import fnmatch
from pathlib import Path

import pytest

LINUX = "Linux"
ROOT = "root"
HOSTS = "local hosts"
"""Root with all rights, as it takes for labs, Docker engines, namespaces and looking into other users' processes."""
NETWORK_NAMESPACES = "the right to create network namespaces"
ANSIBLE = "ansible-core"
IPV6 = "IPv6 on loopback"
NO_FIREWALL = "a machine without ufw and firewalld"
SQUID = "/usr/sbin/squid"
"""Not on the PATH of an ordinary account."""
CNTLM = "/usr/sbin/cntlm"

OF_TESTS = {
    "cluster/": (HOSTS,),
    "integration/": (LINUX,),
    "integration/security/test_access.py::*through_a_container": (HOSTS,),
    "integration/security/test_access_matrix": (ROOT,),  # some rights depend on the user that a task runs as
    "integration/logins/test_accounts_keys": (HOSTS, "/usr/sbin/sshd", "setpriv"),
    "integration/faults/test_agent_recovery.py::*_disk": (HOSTS,),
    "integration/apps/test_cli_app.py::test_over_ssh": (ROOT, "/usr/sbin/sshd"),
    "integration/ingress/test_cli_release": (ROOT, "haproxy"),
    "integration/ansible/test_collection": (HOSTS,),
    "integration/names/test_forwarder": (HOSTS,),
    "integration/security/test_group_users": (HOSTS,),
    "integration/ingress/test_ingress": (ROOT, "haproxy", "curl"),
    "integration/runtime/test_isolation": (HOSTS,),
    "integration/volumes/test_local_copy": (HOSTS, "/usr/sbin/sshd", "mkfs.xfs", "mkfs.btrfs"),
    "integration/apps/test_marathon_health": ("socat", "openssl"),
    "integration/security/test_marathon_https": ("keytool",),
    "integration/names/test_name_lookups": (ROOT, NETWORK_NAMESPACES, "busybox", "unbound"),
    "integration/names/test_names": (ROOT, NETWORK_NAMESPACES, "haproxy", "unbound"),
    "integration/runtime/test_nested.py::test_it_is_*its_parent": (HOSTS,),
    "integration/systems/test_offline_apt": ("apt-get", "gpg"),
    "integration/volumes/test_persistent_volume.py::test_a_pod": (HOSTS,),
    "integration/proxy/test_proxy_ca.py::test_downloads": (ROOT, SQUID),
    "integration/proxy/test_proxy_trial": (SQUID, CNTLM, "tinyproxy", "curl", "wget", "git", "strace", "apt-get"),
    "integration/runtime/test_pymesos": ("gcc", "/usr/include/python3.11/Python.h"),
    "integration/security/test_task_user": (HOSTS,),
    "integration/health/test_testinfra_backend": (ROOT, "/usr/sbin/sshd", "ssh", "sudo", "ip", "ps", "dpkg-query"),
    "integration/logins/test_tunnel": (ROOT, "/usr/sbin/sshd", "socat"),
    "integration/*_of_another_user": (HOSTS,),
}
"""By the beginning of a test's id. Any other word than those above is a program, or the path of a file."""


def require(*needs: str) -> None:
    """Skip the running test unless the machine has all of these."""
    for need in needs:
        if lacking := _lacking(need):
            pytest.skip(f"needs {lacking}")


def of_test(item: pytest.Item) -> list[str]:
    patterns = {} if item.nodeid.startswith("tests/unit/") else OF_TESTS  # unit tests use only the mark
    listed = [need for start, needs in patterns.items() if fnmatch(item.nodeid, f"tests/{start}*") for need in needs]
    marked = [need for mark in item.iter_markers("needs") for need in mark.args]
    return listed + marked


@functools.cache
def _lacking(need: str) -> str:
    if need == HOSTS:
        return subprocess.check_output(["sh", Path(__file__).with_name("why-no-hosts.sh")], text=True).strip()
    if need == LINUX:
        is_present = sys.platform == "linux"
    elif need == ROOT:
        is_present = os.geteuid() == 0
    elif need == NETWORK_NAMESPACES:
        is_present = subprocess.run(["sh", "-c", "unshare --net true"], capture_output=True).returncode == 0
    elif need == ANSIBLE:
        is_present = importlib.util.find_spec("ansible") is not None
    elif need == IPV6:
        is_present = _has_ipv6()
    elif need == NO_FIREWALL:
        is_present = not (shutil.which("ufw") or shutil.which("firewall-cmd"))
    elif need.startswith("/"):
        is_present = Path(need).exists()
    else:
        is_present = shutil.which(need) is not None
    return "" if is_present else need


def _has_ipv6() -> bool:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True
