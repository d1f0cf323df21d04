"""Lets the Mesos master serve schedulers that use the driver of libmesos, Apache Mesos' C++ library, instead of HTTP.

Most frameworks for Mesos do, such as Spark, Chronos, Jenkins and Aurora. This package translates their messages into
calls of the HTTP scheduler API, and the master's events into messages to them. Begin with `receiver.py`.
"""
