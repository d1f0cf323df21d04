"""Lets any operation install software from an offline bundle, for hosts that cannot reach their package sources.

A bundle is a file with OS packages, tarballs and Docker images, made by `mesosctl bundle create`.
"""
