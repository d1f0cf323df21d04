"""What tests of several tiers share. The modules in this folder serve any test: waiting, ports, processes and logs."""
