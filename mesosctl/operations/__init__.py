"""Everything that changes a cluster: the runner in these modules, and the operations in a folder for each subject.

An operation (`base.Operation`) does two things. `plan` examines the cluster through a `ClusterReader`, and returns
data. `apply` carries out that plan through a `ClusterWriter`. A command in `cli/` builds the operation from its
options, passes it to `Session.perform`, and prints the plan and the outcome. `setup/bootstrap.py` is the example to
read first. `base.StepsOperation` is enough for an operation that only takes hosts through steps.

    runner.py         the phases of every operation: lock, survey, resolve, plan, check, show, ask, apply, confirm
    context.py        `ClusterReader` and `ClusterWriter`
    survey.py         the hosts' facts and connections, and when they expire
    change_log.py     what the operation has changed so far
    workflow.py       takes hosts through steps, with the components' `hooks.py` between the stages
    gate.py           runs the safety checks of those steps; `refusals.py` turns their problems into an error
    preparation.py    adds the keys, secrets and software that the steps need
    record.py         stores the cluster record on the servers

The runner's other checks are in `preconditions.py`, `membership.py`, `proxy_gate.py` and `dependents/`.
`tests/unit/fake_hosts.py` runs operations without SSH.
"""
