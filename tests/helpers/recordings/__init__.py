"""Reads what was recorded: earlier releases' data, exchanges with Apache Mesos, and expected files."""
