"""Name servers that misbehave, and the resolvers that tasks use, in a network without a way out."""
