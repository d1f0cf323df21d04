#!/bin/sh
# Saves the journal and /var/log of each machine as build/logs/NAME.tar.gz. The CI jobs run it after a failure,
# so it uses Vagrant's login and not mesosctl, which may be what failed.
set -u

folder=build/logs
seconds=120 # for each machine
# tar ends with 1 if a log grew while it was read.
pack='journalctl --no-pager --output=short-iso-precise >/var/log/journal.txt
tar --create --gzip --sparse --directory=/var/log --exclude=./journal . || [ $? = 1 ]'

config=$(mktemp)
trap 'rm -f "$config"' EXIT
mkdir -p "$folder"
failed=0

states=$(vagrant status --machine-readable) || {
	echo "no logs were saved: vagrant status fails" >&2
	exit 1
}

for machine in $(printf '%s\n' "$states" | awk -F, '$3 == "state" && $4 != "not_created" { print $2 }'); do
	archive=$folder/$machine.tar.gz
	if vagrant ssh-config "$machine" >"$config" &&
		printf '%s\n' "$pack" | timeout "$seconds" ssh -F "$config" "$machine" sudo sh >"$archive"; then
		echo "$machine: $archive"
	else
		echo "$machine: its logs could not be read" >&2
		rm -f "$archive"
		failed=1
	fi
done
exit "$failed"
