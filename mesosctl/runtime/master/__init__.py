"""The Mesos master, which offers the resources of agents to frameworks and keeps track of their tasks.

This package also has the APIs through which operators inspect and change the cluster. Its `README.md` says where to
begin reading.
"""
