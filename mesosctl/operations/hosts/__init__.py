"""Operations on single hosts: drain, remove or replace one, run a command on it, release its lock."""
