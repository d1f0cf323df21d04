#!/bin/sh
# Acts as `docker` and as `systemctl` in a chroot. While the daemon runs, /run/loaded has the file that it has read.
# /run/countdown is the number of further reloads, restarts and writes, after which the process in /run/writer is killed.
load() {
	if grep -qs misspelled /etc/docker/daemon.json; then return 1; fi
	cat /etc/docker/daemon.json >/run/loaded 2>/dev/null || echo '{}' >/run/loaded
}
live_restore() { if grep -qs '"live-restore": true' /run/loaded; then echo true; else echo false; fi; }

case "${0##*/} $*" in
'sync '* | 'docker reload'* | 'systemctl restart'*)
	if [ -e /run/countdown ] && read -r left </run/countdown; then
		echo $((left - 1)) >/run/countdown
		[ "$left" != 0 ] || { kill -9 "$(cat /run/writer)"; exit 1; }
	fi
	;;
esac

case "${0##*/} $*" in
'systemctl show'*) if [ -e /run/loaded ]; then echo MainPID=1; fi ;;
'systemctl restart'*)
	[ ! -e /run/loaded ] || "$(live_restore)" || : >/run/containers-stopped
	rm -f /run/loaded
	load && cp /run/loaded /run/started || exit
	"$(live_restore)" || : >/run/containers-stopped
	;;
'docker reload'*) { load && echo reload; } >/run/events || : ;;
'journalctl --quiet'*)
	echo 'unable to configure the Docker daemon'
	case $* in *_TRANSPORT=stdout*) ;; *) seq -f 'line %g of a container' 9 ;; esac
	;;
'docker note-writer') echo $PPID >/run/writer ;;
'docker events'*) cat /run/events ;;
'docker info'*Swarm*) echo "$(live_restore) inactive 20.10.24 0" ;;
'docker info'*LiveRestore*) live_restore ;;
'docker info'*Mirrors*) echo "[$(grep -o 'http[^"]*' /run/loaded | sed 's,/*$,/,' | paste -sd ' ')]" ;;
'docker info'*LoggingDriver*) sed -n 's/.*"log-driver": *"\([^"]*\)".*/\1/p' /run/loaded ;;
esac
