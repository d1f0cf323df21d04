masters: [10.0.0.11]
slaves: [10.0.0.21-25, a=10.0.0.31-10.0.0.35, 10.0.0.21-b.example.com]
proxy: http://wpad.example.com/proxy.pac
ssh: {password: $SSH_PASSWORD}
mesos: {agent: {work_dir: /}}
