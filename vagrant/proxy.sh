# shellcheck shell=sh disable=SC2154
# Installs tinyproxy on a machine and starts it. proxy.rb runs this as root, after setting these variables:
# port, settings (tinyproxy's configuration), upstream (the URL of the company's proxy, or nothing) and no_proxy.
set -eu

service=vagrant-proxy.service
configuration=/etc/tinyproxy/vagrant.conf

is_listening() {
	[ -n "$(ss --no-header --listening --tcp "sport = :$port")" ]
}

install_tinyproxy() {
	if ! command -v apt-get >/dev/null; then
		echo "The box has neither tinyproxy nor apt. Use a box with one of them, or an inventory with another proxy."
		exit 1
	fi

	export DEBIAN_FRONTEND=noninteractive no_proxy
	[ -z "$upstream" ] || export http_proxy="$upstream" https_proxy="$upstream"
	# A box that has just booted may still be running its own apt.
	apt='apt-get --quiet --yes --option DPkg::Lock::Timeout=300'
	$apt --option Acquire::Languages=none update || true # the installation shows whether a source that failed is needed
	if ! $apt install --no-install-recommends tinyproxy-bin; then
		echo "If the machines need a proxy to reach their mirror, set MESOSCTL_VAGRANT_PROXY and run vagrant up again."
		exit 1
	fi
}

if is_listening && ! systemctl is-active --quiet $service; then
	echo "Another program listens on port $port, so that is the proxy."
	exit 0
fi

command -v tinyproxy >/dev/null || install_tinyproxy

# The configuration may contain the password of the company's proxy.
mkdir -p /etc/tinyproxy
install -m 0600 /dev/null $configuration
printf %s "$settings" >$configuration

cat >/etc/systemd/system/$service <<END
[Unit]
Description=HTTP proxy of the Vagrant machines
After=network.target

[Service]
ExecStart=$(command -v tinyproxy) -d -c $configuration
Restart=on-failure

[Install]
WantedBy=multi-user.target
END
systemctl enable --quiet $service
systemctl restart $service

for _ in $(seq 100); do
	if is_listening; then
		echo "The proxy listens on port $port."
		exit 0
	fi
	sleep 0.2
done
journalctl --no-pager --lines=10 --unit=$service
exit 1
