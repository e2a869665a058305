"""Reflects all tables and binds parameters with SQLAlchemy. The argument is the address of the server."""

import sys
import warnings
from decimal import Decimal

import flightsql.sqlalchemy
import pyarrow
import sqlalchemy as sa

warnings.simplefilter("ignore")

url = f"datafusion+flightsql://{sys.argv[1]}?insecure=true&feature-sqlalchemy-prepared-statements=on&feature-sqlalchemy-primary-keys=on"
engine = sa.create_engine(url)
(schema,) = sa.inspect(engine).get_schema_names()
for name in [None, schema]:
    metadata = sa.MetaData(schema=name)
    metadata.reflect(engine)
    tables = {table.name: table for table in metadata.tables.values()}
    counts = {name: len(engine.execute(sa.select(table)).fetchall()) for name, table in tables.items()}
    assert counts == {"plant/pump": 2, "plant_pump": 1, "back\\slash": 1, "telegraf.mem": 1, "trades": 1}, counts
    assert tables["plant_pump"].c.keys() == ["time", "other"]
    pump = tables["plant/pump"]
    for site, on, expected in [("a", True, [(1.0,)]), ("b", False, [(2.0,)]), ("it's", True, [])]:
        query = sa.select(pump.c["accel.x"]).where(pump.c.site == site, pump.c.on == on, pump.c["accel.x"] > 0.5).limit(5)
        assert engine.execute(query).fetchall() == expected, site

assert sa.inspect(sa.create_engine(url + "&database=telegraf")).has_table("mem")
assert sa.create_engine(url + "&database=tidewire").execute("SELECT price FROM trades").scalar() == Decimal("1.10")

client = engine.raw_connection().client


def fetch(info):
    return client.do_get(info.endpoints[0].ticket).read_all().to_pylist()


# Each of two statements with the same text keeps its own values.
first, second = client.prepare("SELECT ? AS n"), client.prepare("SELECT ? AS n")
first.execute(pyarrow.record_batch({"n": [1]}))
assert fetch(second.execute(pyarrow.record_batch({"n": [2]}))) == [{"n": 2}]
assert fetch(first.execute(None)) == [{"n": 1}]

names = [row["type_name"] for row in fetch(client.get_xdbc_type_info(None))]
assert "DECIMAL" in names, names
engine.execute("SELECT " + ", ".join(f'CAST(NULL AS {name}) AS "{name}"' for name in names))
table = flightsql.client.TableRef(table="trades")
for info in [client.get_imported_keys(table), client.get_exported_keys(table), client.get_cross_reference(table, table)]:
    assert fetch(info) == []
print("done")
