# shellcheck shell=sh
# Marathon's bin/start reads this file first, with its own arguments.
#
# The install guide starts Marathon by hand, with only --master and --zk. Where mesosctl has installed Marathon as a
# service, that would be a second server, or one without the cluster's passwords. This file then prints what to do
# instead, and exits. A command with its own port or framework name is deliberate, and the service's always has a port.

# refuse MESSAGE: exits with the status that Marathon has when it cannot start.
refuse() {
	echo "$1" >&2
	exit 107
}

# is_guide_command ARGUMENTS: succeeds unless they, or the environment, give a port or a name, or only ask for help.
is_guide_command() {
	[ -z "${MARATHON_HTTP_PORT-}${MARATHON_HTTPS_PORT-}${MARATHON_FRAMEWORK_NAME-}" ] || return 1
	for argument; do
		case ${argument%%=*} in --http_port | --https_port | --framework_name | --help | --version) return 1 ;; esac
	done
}

is_service_running() {
	if [ ! -d /run/systemd/system ]; then
		/etc/init.d/marathon status >/dev/null 2>&1
		return
	fi

	case $(systemctl is-active marathon 2>/dev/null) in
	active | activating | reloading | deactivating) return 0 ;;
	# Without D-Bus only root can ask systemd, but everybody can see the link that it keeps for a running unit.
	"") [ -L /run/systemd/units/invocation:marathon.service ] ;;
	*) return 1 ;;
	esac
}

bin=$(dirname "$0")
if [ -e "$bin/start-marathon" ] && is_guide_command "$@"; then
	if is_service_running; then
		refuse "Marathon is already running here, as the service marathon. For its address, run mesosctl status on the control machine."
	fi

	start_service="systemctl start marathon"
	[ -d /run/systemd/system ] || start_service="/etc/init.d/marathon start"
	if [ -e "$bin/../conf/credentials.env" ]; then
		refuse "Marathon needs this cluster's credentials: run sudo $start_service, or sudo $bin/start-marathon for the foreground."
	fi

	# The guide's web page has turned each pair of hyphens into a dash.
	case " $* " in *" –master "* | *" –zk "*) refuse "Write --master and --zk with two hyphens, not with a dash." ;; esac
fi
