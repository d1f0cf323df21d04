"""What the services need from the operating system beyond the guide: Java, limits, and no unattended restarts."""
