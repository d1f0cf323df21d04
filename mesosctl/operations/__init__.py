"""Everything that changes a cluster: the runner in these modules, and the operations in a folder for each subject.

An operation (`base.Operation`) does two things. `plan` looks at the cluster and returns data; it cannot write. `apply`
carries out that plan. Both reach the hosts and the cluster's APIs through a `context.Context`.

`runner.perform` does the rest, under one lock and in one audit record: survey, `resolve_cluster`, plan, check
(`gate`, `dependents`), ask, apply, confirm. No step is applied without passing the gate.

So an operation that is refused has changed nothing. A command in `cli/` builds the operation from its options, passes
it to `Session.perform`, and renders the plan and the outcome. `tests/unit/fake_hosts.py` runs operations without SSH.

`workflow` takes hosts through stages, with the components' `hooks` between them. `base.StepsOperation` is enough for an
operation that does only that.
"""
