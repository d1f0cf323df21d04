"""What Marathon encodes and the toolkit decodes.

Client and server can be of different releases. So a new field needs a default, and a value that may gain members is
decoded as text.
"""
