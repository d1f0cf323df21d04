# shellcheck shell=sh disable=SC2016,SC2086,SC2154
# Which way each tool would take to each address. The tools themselves are run, with the host's own settings, in a
# network namespace without any network: they cannot reach anything, and say whom they tried to reach. Where the host
# allows no such namespace they are not run. It follows proxy_env.sh. The head sets addresses (http and https, a word each) and git_addresses (git://).
_beside=0
set -f # addresses are words, whatever characters they contain

# beside FUNCTION ARGUMENTS…: in the background, 8 at a time.
beside() {
	"$@" &
	_beside=$((_beside + 1))
	if [ $_beside -ge 8 ]; then
		wait
		_beside=0
	fi
}

# run COMMAND…: cut off from the network, both outputs as one. `_start` is `login` or `bare`; see proxy_env.sh.
_start=login
run() { timeout 20 unshare -n env -i sh "$_folder/$_start" "$@" </dev/null 2>&1; }

# saw TOOL ADDRESS: prints the lines of standard input that name a host, as that tool's answer.
saw() {
	grep -a -e connect -e Connect -e esolv -e run_command -e 'look up' -e ' trying ' | head -n 20 | while read -r _line; do
		if [ $_start = login ]; then tell saw "$1 $2 $_line"; else tell saw_bare "$1 $2 $_line"; fi
	done
}

