"""What both SSH clients need to log in: keys, passwords and one-time codes, and the advice after a refusal."""
