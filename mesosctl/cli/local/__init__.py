"""Commands for trying mesosctl on this machine."""
