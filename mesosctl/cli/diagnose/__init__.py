"""Commands that show the state of a cluster and find out what is wrong."""
