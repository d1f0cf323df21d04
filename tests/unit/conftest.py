"""Unit tests reach nothing but this machine, whatever their inventories say, and avoid what is slow by design."""

import errno
import logging
import os
import re
import socket
from collections import Counter
from ipaddress import ip_address

import pytest
from cryptography.hazmat.primitives.serialization import PrivateFormat, pkcs12

from tests.helpers.tiers import runtime_tests

if runtime_tests.CAN_IMPORT_TOOLKIT:
    from tests.unit.toolkit_fixtures import *  # noqa: F403


def is_elsewhere(connection, address):
    if connection.family not in (socket.AF_INET, socket.AF_INET6) or connection.type != socket.SOCK_STREAM:
        return False
    try:
        peer = ip_address(address[0])
    except ValueError:
        return address[0] not in ("", "localhost")
    return not (peer.is_loopback or peer.is_unspecified)


@pytest.fixture(autouse=True, scope="package")
def only_loopback():
    connect = socket.socket.connect

    def guarded(connection, address):
        if is_elsewhere(connection, address):
            raise OSError(errno.ENETUNREACH, "Network is unreachable")
        connect(connection, address)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(socket.socket, "connect", guarded)
        yield


@pytest.fixture(scope="session")
def folder_counts():
    return Counter()


@pytest.fixture
def tmp_path(request, tmp_path_factory, folder_counts):
    """Return a new folder for the test. pytest's own fixture lists thousands of earlier ones to find a free number."""
    name = re.sub(r"\W", "_", request.node.name)[:29]
    folder_counts[name] += 1
    return tmp_path_factory.mktemp(f"{name}_{folder_counts[name]}", numbered=False)


@pytest.fixture(autouse=True)
def unchanged_log_level():
    """Restore the root logger's level after each test, because it decides what `caplog` holds in later tests."""
    root = logging.getLogger()
    level = root.level
    yield
    if root.level != level:
        root.setLevel(level)


@pytest.fixture(autouse=True, scope="package")
def cheap_keystores():
    """Every load of a new secured inventory makes some, and stretching their passwords took 5 % of the tests' time."""
    serialize = pkcs12.serialize_key_and_certificates

    def in_one_round(name, key, cert, cas, encryption_algorithm):
        if password := getattr(encryption_algorithm, "password", None):
            encryption_algorithm = PrivateFormat.PKCS12.encryption_builder().kdf_rounds(1).build(password)
        return serialize(name, key, cert, cas, encryption_algorithm)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(pkcs12, "serialize_key_and_certificates", in_one_round)
        yield


@pytest.fixture(autouse=True, scope="package")
def no_waiting_for_the_disk():
    """No unit test cuts the power. A call with a closed file still fails."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "fsync", os.fstat)
        yield


@pytest.fixture(autouse=True)
def no_downloads(request, tmp_path_factory):
    """pip is another process, which `only_loopback` does not stop. The user's cache would hide that a test needs it."""
    with pytest.MonkeyPatch.context() as patch:
        if not request.node.get_closest_marker("needs"):
            patch.setenv("PIP_NO_INDEX", "1")
            patch.setenv("XDG_CACHE_HOME", str(tmp_path_factory.getbasetemp() / "cache"))
        yield
