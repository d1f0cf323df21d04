```yaml
masters: [192.0.2.1]
agents: [192.0.2.2]
```
