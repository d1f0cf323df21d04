"""The commands that control who may log in to a cluster: `mesosctl keys`, `secure` and `user`."""
