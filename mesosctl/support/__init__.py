"""General helpers of the toolkit, such as text formatting and polling. They know nothing about clusters.

Unlike `mesosctl.shared`, this package is not installed on the hosts, so the runtime cannot import it.
"""
