name: demo
masters: m
zookeepers: zk://z1:2182/other
