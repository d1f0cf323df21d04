"""The acceptance checks that `mesosctl verify` runs, with a module for each chapter of its report.

Most chapters follow the install guide. Each check is a testinfra test whose docstring is its
title in the report.
"""
