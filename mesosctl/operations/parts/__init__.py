"""Building blocks that several operations share, such as key files and the steps that start services.

Nothing in this package imports an operation or an operation's context.
"""
