"""Protects a cluster's apps, pods and jobs (its "dependents") from the side effects of an operation.

Every operation that changes hosts gets two checks, which `rule.Dependents` coordinates:

- `before`: the plan lists the dependents that will lose something they use, such as secrets or the ingress. The
  operation is refused until the operator accepts the loss.
- `after`: the operation succeeds only if the apps that worked before it still work, except those that its plan listed.

Both checks use a `listing` of Marathon's apps, and the `Impact` in which the operation declares its effect on them.
"""
