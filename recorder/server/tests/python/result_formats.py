"""Compares a result in Parquet and in Arrow, and prints two of its types. The argument is the URL of the SQL route."""

import io
import sys
import urllib.request

import pyarrow as pa
import pyarrow.parquet

url = sys.argv[1] + "?q=SELECT+*+FROM+cpu+ORDER+BY+time&format="
parquet = pa.parquet.read_table(io.BytesIO(urllib.request.urlopen(url + "parquet").read()))
arrow = pa.ipc.open_stream(urllib.request.urlopen(url + "arrow").read()).read_all()
assert parquet.equals(arrow), (parquet, arrow)
assert arrow.column("v").to_pylist() == [1.5, 2] and arrow.column("n").to_pylist() == [2, None]
print(arrow.schema.field("time").type, arrow.schema.field("host").type)
