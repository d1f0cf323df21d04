"""The toolkit's helpers that know nothing about clusters."""
