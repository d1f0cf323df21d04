"""The shell function with which every script asks a host's sshd for its effective settings."""

ASK_SSHD = r"""ask_sshd() {
PATH=$PATH:/usr/sbin sshd -T ${2:+-C "$2"} 2>/dev/null | LC_ALL=C sed -nE "s/^($1) /\\L&/Ip"
}
"""
"""Defines `ask_sshd KEYWORDS [CONNECTION]`, which prints lines of the form `keyword values`, or nothing if sshd fails.

KEYWORDS is an extended regular expression, and CONNECTION is the argument of `sshd -C`. Keywords are always printed in
lower case, although sshd itself uses mixed case since OpenSSH 10.4. Values keep their case.
"""
