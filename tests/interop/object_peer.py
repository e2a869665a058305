"""Objects as others have them: a server like S3 (moto) on loopback, and Parquet as pyarrow reads it.

serve BUCKET   a server with that bucket; says where it listens, and then the keys whenever a line comes
serve-locked BUCKET   the same with Object Lock
read FOLDER    tables below a folder as pyarrow finds them: rows, columns with their types, compression
"""

import json
import pathlib
import sys

import boto3
import pyarrow.dataset
import pyarrow.parquet
from moto.server import ThreadedMotoServer


def serve(bucket, is_locked=False):
    server = ThreadedMotoServer("127.0.0.1", 0, verbose=False)
    server.start()
    url = "http://{}:{}".format(*server.get_host_and_port())
    store = boto3.client(
        "s3", endpoint_url=url, region_name="us-east-1", aws_access_key_id="key", aws_secret_access_key="secret"
    )
    store.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=is_locked)
    if is_locked:
        lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}}
        store.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
    print(url, flush=True)
    for _ in sys.stdin:
        pages = store.get_paginator("list_objects_v2").paginate(Bucket=bucket)
        print(json.dumps([own["Key"] for page in pages for own in page.get("Contents", [])]), flush=True)


def read(folder):
    for table in sorted(folder.glob("table=*")):
        files = sorted(map(str, table.rglob("*.parquet")))
        # A topic whose type has changed has files with other columns, too.
        schema = pyarrow.unify_schemas([pyarrow.parquet.read_schema(file) for file in files])
        rows = pyarrow.dataset.dataset(files, schema=schema).to_table()
        first = pyarrow.parquet.ParquetFile(files[0]).metadata.row_group(0).column(0)
        times = rows["time"].cast("int64").to_pylist()
        print(json.dumps({
            "table": table.name,
            "rows": rows.num_rows,
            "columns": {field.name: str(field.type) for field in schema},
            "compression": first.compression,
            "statistics": first.statistics is not None and first.statistics.has_min_max,
            "first": min(times),
            "last": max(times),
        }))


match sys.argv[1:]:
    case ["serve", bucket]:
        serve(bucket)
    case ["serve-locked", bucket]:
        serve(bucket, is_locked=True)
    case ["read", folder]:
        read(pathlib.Path(folder))
    case _:
        sys.exit(__doc__)
