# Gives a bare host other work, which also returns after a reboot. The arguments name a function.
set -e

# start_unit NAME LINE...
start_unit() {
	name=$1
	shift
	printf '%s\n' '[Service]' "$@" '[Install]' WantedBy=multi-user.target >"/etc/systemd/system/$name.service"
	systemctl enable --quiet --now "$name"
}

# Network namespaces stand in for virtual machines. vm1 and vm2 share a bridge, and vm3 is behind the host.
add_guests() {
	cat >/srv/guests <<-'END'
		ip link add br0 up type bridge
		for n in 1 2 3; do
			ip netns add vm$n
			ip link add vnet$n up type veth peer name eth0 netns vm$n
			ip -n vm$n link set eth0 up
			ip -n vm$n address add 192.168.$((77 + n / 3)).$n/24 dev eth0
			ip -n vm$n route add default via 192.168.$((77 + n / 3)).254
		done
		ip link set vnet1 master br0
		ip link set vnet2 master br0
		ip address add 192.168.77.254/24 dev br0
		ip address add 192.168.78.254/24 dev vnet3
		ip route add 172.16.0.0/14 via 192.168.78.3
	END
	start_unit guests Type=oneshot RemainAfterExit=yes 'ExecStart=/bin/sh -e /srv/guests'
}

# Like a VPN's script, it switches forwarding on late in the boot.
add_routing() {
	start_unit routing Type=oneshot 'ExecStart=/sbin/sysctl net.ipv4.ip_forward=1' '[Unit]' After=docker.service
}

# A service at port 9111, with a class that only Java 8 has.
add_billing() {
	for name in java keytool; do update-alternatives --quiet --install /usr/bin/$name $name /opt/java-8/bin/$name 1081; done
	cat >/srv/Billing.java <<-'END'
		public class Billing {
			public static void main(String[] arguments) throws Exception {
				Class.forName("javax.xml.bind.DatatypeConverter");
				java.net.ServerSocket server = new java.net.ServerSocket(9111);
				while (true) server.accept().close();
			}
		}
	END
	/opt/java-8/bin/javac /srv/Billing.java
	start_unit billing 'ExecStart=/usr/bin/java -Xmx32m -cp /srv Billing'
}

# A Python that comes first on PATH, and was built without OpenSSL.
add_incomplete_python() {
	cp /usr/bin/python3.11 /usr/local/bin/python3
	cp -rL /usr/lib/python3.11 /usr/local/lib/
	rm /usr/local/lib/python3.11/lib-dynload/_ssl.*
	! python3 -c 'import ssl' 2>/dev/null
}

install_packages() {
	apt-get -qq update
	DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends -o Dpkg::Options::=--force-unsafe-io "$@"
}

# Services under the names of mesosctl's packages, in each state. HAProxy's package was there before, so the scripts of
# the next one restart the service.
add_own_services() {
	install_packages haproxy
	apt-get -qq remove haproxy
	rm -f /etc/systemd/system/haproxy.service
	for name in haproxy unbound prometheus-node-exporter; do start_unit $name 'ExecStart=/bin/sleep infinity'; done
	systemctl disable --quiet --now unbound
	systemctl disable --quiet prometheus-node-exporter
}

# Services whose files the packages would replace.
add_replaceable_services() {
	for name in containerd haproxy; do
		start_unit $name 'ExecStart=/bin/sleep infinity'
		mv /etc/systemd/system/$name.service /lib/systemd/system/
		systemctl reenable --quiet $name
	done
	printf '%s\n' '#!/bin/sh' '[ "$1" != start ] || setsid sleep infinity >/dev/null 2>&1 &' >/etc/init.d/unbound
	chmod +x /etc/init.d/unbound
}

# Services under other names than those of their packages.
add_renamed_services() {
	install_packages socat
	cp /bin/sleep /usr/sbin/haproxy
	start_unit edge 'ExecStart=/usr/sbin/haproxy infinity'
	start_unit runtime RuntimeDirectory=containerd 'ExecStart=/usr/bin/socat UNIX-LISTEN:/run/containerd/containerd.sock,fork PIPE'
	mkdir -p /etc/unbound /etc/haproxy
	echo 'include-toplevel: "/etc/unbound/unbound.conf.d/*.conf"' >/etc/unbound/unbound.conf
	printf '%s\n' global ' stats socket /run/edge.sock' >/etc/haproxy/haproxy.cfg
}

move_renamed_services() {
	systemctl disable --quiet --now runtime
	mv /usr/sbin/haproxy /usr/local/sbin/
	sed -i s,/usr/sbin,/usr/local/sbin, /etc/systemd/system/edge.service
	systemctl daemon-reload
	mv /etc/unbound /usr/local/etc/
}

move_replaceable_services() {
	systemctl disable --quiet --now containerd
	rm /lib/systemd/system/containerd.service /etc/init.d/unbound
	mv /lib/systemd/system/haproxy.service /etc/systemd/system/
	systemctl reenable --quiet haproxy
}

# BIND takes port 53 on every address that the host gets.
add_bind() {
	mkdir -p /etc/bind
	echo 'options { directory "/var/cache/bind"; recursion no; dnssec-validation no; listen-on-v6 { none; }; };' >/etc/bind/named.conf.options
	install_packages -o Dpkg::Options::=--force-confold bind9
}

add_limits() { printf '%s\n' '* - nproc 90000' '* - nofile 4000' >>/etc/security/limits.conf; }

# Docker is removed, and leaves a container that always restarts, and one that does not.
add_retired_container() {
	install_packages docker.io busybox-static
	tar -C / -ch bin/busybox | docker import - retired
	docker run -d --name retired --restart always -p 8081:80 retired /bin/busybox httpd -f
	docker run -d --name stopped --restart unless-stopped retired /bin/busybox httpd -f
	docker stop -t 0 retired stopped
	apt-get -qq remove docker.io containerd runc
}

add_firewalld() {
	install_packages firewalld iptables
	systemctl start firewalld
	firewall-cmd -q --permanent --add-port=9111/tcp
	firewall-cmd -q --permanent --new-ipset=admins --type=hash:ip
	firewall-cmd -q --permanent --zone=trusted --add-source=ipset:admins
	firewall-cmd -q --reload
}

add_unsaved_settings() {
	firewall-cmd -q --zone=trusted --change-interface=wg0
	firewall-cmd -q --zone=trusted --add-source=10.77.0.0/24
	firewall-cmd -q --add-rich-rule='rule family=ipv4 source address=10.78.0.2 accept'
	firewall-cmd -q --ipset=admins --add-entry=10.78.0.4
	firewall-cmd -q --policy=allow-host-ipv6 --add-port=5432/tcp
	firewall-cmd -q --zone=work --add-masquerade
}

# A VPN client has routes for both halves of the address space.
add_vpn_routes() {
	gateway=$(ip -4 route show default | cut -d ' ' -f 3)
	for half in 0.0.0.0/1 128.0.0.0/1; do ip route add $half via "$gateway"; done
}

# An idle bridge with libvirt's rules and DNS server.
add_idle_libvirt() {
	install_packages iptables dnsmasq-base
	ip link add virbr0 up type bridge
	ip address add 192.168.122.1/24 dev virbr0
	sysctl -q net.ipv4.ip_forward=1
	iptables -N LIBVIRT_FWI
	iptables -A LIBVIRT_FWI -o virbr0 -j REJECT
	iptables -I FORWARD -j LIBVIRT_FWI
	start_unit guest-dns 'ExecStart=/usr/sbin/dnsmasq -k --no-resolv --bind-dynamic --interface=virbr0 --except-interface=lo'
}

add_purged_docker() {
	install_packages docker.io
	apt-get -qq purge docker.io containerd runc
}

add_holds() { apt-mark hold openssh-server libc6 systemd; }

add_java_with_options() {
	install_packages default-jre-headless
	apt-mark hold default-jre-headless
	echo JAVA_TOOL_OPTIONS=-Xms128m >>/etc/environment
}

hide_processes() { mount -o remount,hidepid=2 /proc; }

# A container at port 8082. Its unit starts it after Docker, so that Docker finds forwarding off at a boot.
add_podman() {
	install_packages podman netavark runc iptables busybox-static
	mkdir -p /srv/web/bin
	cp /bin/busybox /srv/web/bin/
	echo podman >/srv/web/index.html
	printf '%s\n' '[storage]' 'driver = "vfs"' 'graphroot = "/var/lib/containers"' 'runroot = "/run/containers"' >/etc/containers/storage.conf
	options='--cgroup-manager=cgroupfs --network-backend=netavark --ulimit=host --runtime=runc'
	start_unit web "ExecStart=/usr/bin/podman run --rm $options -p 8082:80 --rootfs /srv/web /bin/busybox httpd -f -h /" \
		'[Unit]' After=docker.service
}

add_unconfigured_package() {
	mkdir -p /tmp/broken/DEBIAN
	printf '%s\n' 'Package: broken' 'Version: 1' 'Architecture: all' 'Maintainer: site' 'Description: broken' >/tmp/broken/DEBIAN/control
	printf '%s\n' '#!/bin/sh' 'exit 1' >/tmp/broken/DEBIAN/postinst
	chmod +x /tmp/broken/DEBIAN/postinst
	dpkg-deb --build /tmp/broken
	! dpkg --install /tmp/broken.deb
}

add_dropping_forward_chain() {
	install_packages nftables
	nft 'add table inet filter; add chain inet filter forward { type filter hook forward priority 0; policy drop; }'
}

"$@"
