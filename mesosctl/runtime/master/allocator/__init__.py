"""The Mesos master's allocator, which decides which framework is offered which of the agents' free resources.

It shares resources by dominant resource fairness, first among roles, which form a tree with weights and quota, and then
among the frameworks of a role. It does no I/O. The master reports every change to it, calls `allocate`, and turns the
result into offers. Begin with `hierarchical.py`.
"""
