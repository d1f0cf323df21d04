"""Works out why a cluster is unhealthy. `run` collects the evidence, and `causes` draws the conclusions."""
