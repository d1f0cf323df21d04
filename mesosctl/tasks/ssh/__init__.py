"""The guide's chapter "SSH".

`keys` says who may log in to a node, and `client` how the masters' start scripts do so. `accounts` takes revoked keys
out of every account. The connections of mesosctl itself are in `mesosctl/transport`.
"""
