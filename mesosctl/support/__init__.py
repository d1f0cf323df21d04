"""General helpers for mesosctl's commands that know nothing about clusters, such as text formatting and polling."""
