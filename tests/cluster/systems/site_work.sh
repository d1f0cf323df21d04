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

"$@"
