# Facts about the host's Java; read by java.py. See host.sh for note and locate.
# The head of the program sets java_service, the service that needs Java on this host, if any.
if [ -n "$java_service" ] && locate java; then
	note java_path "$_path"
	if [ "$deep" = 1 ] || ! recorded "enabled $java_service"; then
		# ZooKeeper is not root, and needs these modules and the first option. Java 8 has no modules, and ignores the
		# variable. Without the second option, Java would leave a folder in /tmp. A service has no options from a login.
		set -- "$_path" -XX:+ExitOnOutOfMemoryError -XX:-UsePerfData -Xmx32m -version
		! locate setpriv || [ ! -w / ] || set -- setpriv --reuid=65534 --regid=65534 --clear-groups "$@"
		if _out=$(cd / && unset JAVA_TOOL_OPTIONS _JAVA_OPTIONS &&
			JDK_JAVA_OPTIONS=--add-modules=java.management,java.naming,java.security.jgss,java.xml,jdk.unsupported timeout 60 "$@" 2>&1); then
			_out=${_out#* version \"} && note java_version "${_out%%\"*}"
		else
			note java_error "$(printf '%s\n' "$_out" | grep -v '^NOTE: Picked up' | head -n 2 | tr '\n' ' ')"
		fi

		_mode=
		for _file in /var/lib/dpkg/alternatives/java /var/lib/alternatives/java; do
			[ ! -f $_file ] || read -r _mode <$_file
		done
		if [ "$_mode" = auto ]; then
			note java_replaceable "$(readlink /etc/alternatives/java)"
			for _name in java keytool rmiregistry; do
				# Otherwise the command follows `java`.
				[ $_name = java ] || [ -f /var/lib/dpkg/alternatives/$_name ] || continue
				note java_alternative "$_name $(readlink /etc/alternatives/$_name)"
			done
		elif [ -z "$_mode" ] && [ -L /usr/bin/java ]; then
			note java_replaceable "$(readlink -f /usr/bin/java)"
		fi
	fi
fi
[ ! -f /etc/zookeeper/conf/java.env ] || while IFS='=' read -r _key _value; do
	[ "$_key" != "export JAVA_HOME" ] || note java_home "$_value"
done </etc/zookeeper/conf/java.env
