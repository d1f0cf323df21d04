"""Real programs and files that make a lab look like a company's site."""
