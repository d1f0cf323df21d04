"""What the toolkit and the runtime both import. It is installed on hosts, and imports neither of them."""
