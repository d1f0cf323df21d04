"""The host that was set up by hand, and what its takeover has to accept."""

from __future__ import annotations

from mesosctl.model.distribution import Platform

HOST = Platform(interpreter="/usr/bin/python3.11", python=(3, 11), architecture="x86_64", libc="glibc 2.36")
ACCEPTED = ("--accept", "zookeeper-foreign", "--accept", "mesos-foreign")
