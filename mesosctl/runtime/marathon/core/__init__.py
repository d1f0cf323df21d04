"""The core of Marathon, the scheduler that keeps apps and pods running on Mesos.

This package makes Marathon's decisions: it plans deployments, queues instances for launch, matches offers, kills tasks,
tracks health, and reconciles tasks with the master. It does no I/O, but acts through the interface in `effects.py`.
Begin with `marathon.py`, where every request, offer and status update comes in.
"""
