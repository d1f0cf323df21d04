"""The forked processes of `verify` use the main process's connections through calls, and keep none of them open."""

import multiprocessing
import os
import signal
import socket
from contextlib import closing

import pytest

from mesosctl.verify.process_pool import ProcessPool, list_open_channels


class Service:
    def add_pid(self, item):
        return item, os.getpid()

    def fail(self):
        raise KeyError("lost")


def test_calls_are_answered_by_the_main_process():
    pool = ProcessPool(lambda item, service: service.add_pid(item), Service(), size=2, private_channels={})
    with closing(pool):
        assert sorted(pool.map("abc")) == [(item, os.getpid()) for item in "abc"]


def test_an_error_of_the_service_reaches_the_caller():
    def work(item, service):
        try:
            return service.fail()
        except RuntimeError as error:
            return str(error)

    with closing(ProcessPool(work, Service(), size=1, private_channels={})) as pool:
        assert list(pool.map("a")) == ["KeyError: 'lost'"]


def test_a_connection_that_the_main_process_closes_has_ended():
    ours, theirs = socket.socketpair()
    pool = ProcessPool(lambda item, _: item, None, size=1, private_channels=list_open_channels())
    with closing(pool), theirs:
        ours.close()
        theirs.settimeout(30)
        assert theirs.recv(1) == b""


@pytest.mark.timeout(60)
def test_workers_end_right_after_their_start_whatever_the_main_process_does_with_sigterm():
    others = set(multiprocessing.active_children())
    previous = signal.signal(signal.SIGTERM, lambda *_: None)
    try:
        ProcessPool(lambda item, _: item, None, size=4, private_channels={}).close()
    finally:
        signal.signal(signal.SIGTERM, previous)
    assert set(multiprocessing.active_children()) <= others
