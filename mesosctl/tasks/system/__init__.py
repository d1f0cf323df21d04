"""Operating system settings that the cluster's services need, and that the install guide does not cover.

These are a Java runtime, limits for open files and processes, and protection from unattended restarts.
"""
