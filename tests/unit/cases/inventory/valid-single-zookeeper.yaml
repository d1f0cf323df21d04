masters: [10.0.0.11-13]
zookeepers: [10.0.0.11]
