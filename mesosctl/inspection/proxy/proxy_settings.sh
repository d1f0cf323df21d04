# shellcheck shell=sh disable=SC2016,SC2154
# The proxy settings in force for each tool, as `TOOL KEY VALUE`, without credentials. It follows proxy_env.sh.

# setting TOOL KEY: standard input, the last line, as a value.
setting() {
	{
		tail -n 1
		echo
	} | sed -n "1{s|^|$n setting $1 $2 |; s|//[^/@ ]*@|//***@|g; p;}"
}

