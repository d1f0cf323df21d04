"""Everything that changes a cluster: one module per operation, and one runner for all of them.

An operation (`base.Operation`) does two things. `plan` looks at the cluster and returns data; it cannot write. `apply`
carries out that plan. Both reach the hosts and the cluster's APIs through a `context.Context`.

`runner.perform` does the rest, once for the whole operation and in this order:

1. It takes the locks, and begins the audit record.
2. It surveys the selected hosts and the cluster's servers, and refuses hosts of another cluster.
3. It checks the operation's `preconditions`.
4. It calls `plan`, refuses to take away what apps use (`dependents`), shows the plan, and asks.
5. It calls `apply`, and fails unless the apps that worked before still do.
6. It ends the audit record, and releases the locks.

So an operation that is refused has changed nothing. A command in `cli/` builds the operation from its options, passes
it to `Session.perform`, and renders the plan and the outcome. `tests/unit/fake_hosts.py` runs operations without SSH.

`workflow` takes hosts through stages, with the components' `hooks` between them. `base.StepsOperation` is enough for an
operation that does only that.
"""
