masters: [10.0.0.11]
proxy: http://proxy.example.com:8080/
  password: hunter2
