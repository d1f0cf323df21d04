"""What the runner and several operations build on. Nothing here knows an operation or its context."""
