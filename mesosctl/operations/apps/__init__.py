"""Changes to apps, jobs and secrets. They need only a login: no inventory, SSH or lock on the hosts."""
