"""Code that both the toolkit and the runtime use, above all Marathon's data model (`marathon_model`).

This package is installed on the hosts with the runtime, so it imports no other package of mesosctl. A helper that only
the toolkit needs belongs in `mesosctl.support`, which is not installed there.
"""
