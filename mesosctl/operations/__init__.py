"""Everything that changes a cluster: the runner in these modules, and the operations in a folder for each subject.

An operation (`base.Operation`) does two things. `plan` examines the cluster through a `ClusterReader`, and returns
data. `apply` carries out that plan through a `ClusterWriter`. A command in `cli/` builds the operation from its
options, passes it to `Session.perform`, and prints the plan and the outcome. `setup/bootstrap.py` is the example to
read first.

`base.StepsOperation` is enough for an operation that only applies steps.

    runner.py         takes every operation through the same phases, from locking the hosts to confirming the result
    context.py        `ClusterReader` and `ClusterWriter`
    survey.py         caches the facts that the hosts have reported, and the connections to them
    change_log.py     what the operation has changed so far
    workflow.py       applies steps, and calls `hooks.py` between them
    stage_guard.py    lets `regressions/` check between the steps that the cluster still works
    gate.py           runs the safety checks of those steps
    preparation.py    adds the keys, secrets and software that the steps need
    record.py         stores the cluster record on the hosts of ZooKeeper and the masters
    port_filters.py   updates the addresses in the port filters of hosts that a run leaves out

The runner's other checks are in `preconditions.py`, `membership.py`, `proxy_gate.py` and `dependents/`.
`tests/helpers/toolkit/fake_hosts.py` runs operations without SSH.
"""
