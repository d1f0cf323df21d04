# shellcheck shell=sh disable=SC2016,SC2154
# The proxy settings in force for each tool. It follows proxy_env.sh.

# send TOOL: all of standard input.
send() { tell "$1" "$(base64 -w 0)"; }

# setting TOOL KEY: standard input, the last line, as a value without credentials.
setting() {
	{
		tail -n 1
		echo
	} | sed -n "1{s|^|$n setting $1 $2 |; s|//[^/@ ]*@|//***@|g; p;}"
}

