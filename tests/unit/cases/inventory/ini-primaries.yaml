[mesos_primaries]
m1.example.com zoo_id=1

[mesos_workers]
w1.example.com

[edge]
e1.example.com
