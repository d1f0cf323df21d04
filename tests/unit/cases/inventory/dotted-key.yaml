masters: [10.0.0.11]
proxy: http://proxy.example.com:8080/
proxy.username: alice
proxy.password: hunter2
