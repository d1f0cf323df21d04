"""What the ingress and the names share: driving HAProxy, its slots for servers, and following Marathon."""
