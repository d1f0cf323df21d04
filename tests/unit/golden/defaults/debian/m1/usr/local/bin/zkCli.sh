#!/bin/sh
# Written by mesosctl; changes made here are put back.
# Runs ZooKeeper's command-line client. It connects to this host's server, unless -server names another one.
#
# It does not log in, and reads no password. To log in, type `addauth digest USER:PASSWORD` in the client, or pass that
# line on standard input. Other accounts could read it if it were an argument.
config=/etc/zookeeper/conf/zoo.cfg
truststore=/etc/zookeeper/conf/truststore.pem
server=203.0.113.7:$(sed -n 's/^clientPort=//p' "$config")

tls=
if grep -qxF "ssl.trustStore.location=$truststore" "$config"; then
	tls="-Dzookeeper.client.secure=true -Dzookeeper.ssl.trustStore.location=$truststore
		-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty"
fi

# shellcheck disable=SC2086 # several flags
exec "${JAVA_HOME:+$JAVA_HOME/bin/}java" -Xmx256m $tls ${CLIENT_JVMFLAGS-} \
	-cp /etc/zookeeper/cli:/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-api.jar:/usr/share/java/slf4j-log4j12.jar:/usr/share/java/log4j-1.2.jar:/usr/share/java/logback-classic.jar:/usr/share/java/logback-core.jar:/usr/share/java/netty-codec.jar:/usr/share/java/netty-resolver.jar:/usr/share/java/netty-transport-native-unix-common.jar \
	org.apache.zookeeper.ZooKeeperMain -server "$server" "$@"
