#!/bin/sh
# Sets up a host by hand, chapter by chapter of the guide. The programs of Mesos and Marathon are in /root/mesos.tar.gz, and
# ZooKeeper's are Debian's. Called with the host's number, the addresses of all hosts, and `agent`, `marathon`, or both.
set -e
number=$1 addresses=$2 roles=$3

# Zookeeper
home=/usr/local/zookeeper
mkdir -p $home/conf $home/data $home/bin
servers='' ensemble='' id=0
for address in $addresses; do
	id=$((id + 1))
	servers="$servers${servers:+,}$address:2181"
	ensemble="${ensemble}server.$id=$address:2333:3222
"
done
cat >$home/conf/zoo.cfg <<END
tickTime=2000
initLimit=10
syncLimit=5
dataDir=$home/data
clientPort=2181
admin.enableServer=false
$ensemble
END
echo "$number" >$home/data/myid
cat >$home/bin/zkServer.sh <<'END'
#!/bin/sh
cd "$(dirname "$0")/.."
nohup setsid java -Dzookeeper.log.dir="$PWD/logs" -Xmx200m -cp /usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar \
	org.apache.zookeeper.server.quorum.QuorumPeerMain "$PWD/bin/../conf/zoo.cfg" >zookeeper.out 2>&1 </dev/null &
END
chmod +x $home/bin/zkServer.sh
$home/bin/zkServer.sh start

# Add & Configure Mesos, HA
tar -xzf /root/mesos.tar.gz -C /usr/local --strip-components=1 --no-same-owner
ldconfig
conf=/usr/local/etc/mesos
printf '%s\n' "$addresses" | tr ' ' '\n' >$conf/masters
cat >$conf/mesos-master-env.sh <<END
export MESOS_log_dir=/var/log/mesos
export MESOS_work_dir=/var/lib/mesos
export MESOS_zk=zk://$servers/mesos
export MESOS_quorum=$((id / 2 + 1))
END
# on a busy machine it takes longer than the script waits
/usr/local/sbin/mesos-daemon.sh mesos-master || :

# The agent has a unit, as that of a package: by default, systemd ends all that a unit has started when it stops.
case $roles in *agent*)
	cat >/etc/systemd/system/mesos-slave.service <<END
[Service]
ExecStart=/usr/local/sbin/mesos-slave --master=zk://$servers/mesos --work_dir=/srv/mesos/ --log_dir=/var/log/mesos --attributes=rack:r$number
Restart=always
[Install]
WantedBy=multi-user.target
END
	systemctl daemon-reload
	systemctl enable --now mesos-slave
	;;
esac

# Marathon
case $roles in *marathon*)
	cd /usr/local/marathon
	nohup setsid ./bin/start --master "zk://$servers/mesos" --zk "zk://$servers/marathon" >/var/log/marathon.out 2>&1 </dev/null &
	;;
esac
