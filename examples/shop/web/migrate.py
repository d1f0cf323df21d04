"""Brings the shop's database up to date. Running it again changes nothing."""

from contextlib import closing

import psycopg2

with closing(psycopg2.connect(connect_timeout=10)) as connection, connection, connection.cursor() as cursor:
    cursor.execute("CREATE TABLE IF NOT EXISTS orders (item text PRIMARY KEY)")
