"""Commands for trying mesosctl on the local machine: `dev`, `lab` and `example`."""
