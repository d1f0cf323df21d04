"""Lets the Mesos master serve schedulers that use the driver of libmesos, Apache Mesos' C++ library, instead of HTTP.

Most frameworks for Mesos use that driver, such as Spark, Chronos, Jenkins and Aurora. This package translates their
messages into calls of the HTTP scheduler API, and the master's events into the driver's messages. Begin with
`receiver.py`.
"""
