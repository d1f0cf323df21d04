"""Operations on chosen hosts: remove or replace one, stop its services, run a command, release its lock."""
