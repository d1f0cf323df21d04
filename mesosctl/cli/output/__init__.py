"""Formats the results that several commands show. `mesosctl.cli.screen` prints them."""
