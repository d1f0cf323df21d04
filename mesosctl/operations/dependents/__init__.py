"""The runner's rule about the apps and jobs that depend on an operation.

- `before`: a plan names those that will lose something they use, and is refused until that is accepted.
- `after`: an operation succeeds only if the apps that worked still do, except those that its plan named.

Both read a `listing` of Marathon, and the operation's `Impact`.
"""
