"""Commands that write or read a backup file."""
