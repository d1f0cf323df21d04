"""What runs on agents: what a change to them puts at risk, and draining them."""
