"""The guide's chapter "SSH".

`keys` says who may log in to a node, and `client` how the masters' start scripts do so. The connections of mesosctl
itself are in `mesosctl/transport`.
"""
