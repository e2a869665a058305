"""Queries a recording, or a file such as a ROS 2 bag, for each point's highest temperature: `python query.py FOLDER`."""

import sys

import tidewire

HOTTEST = """
    SELECT point, count(*) AS samples, round(max(celsius), 1) AS hottest
    FROM temperature GROUP BY point ORDER BY point"""

for row in tidewire.open(sys.argv[1]).sql(HOTTEST).to_pylist():
    print(f"{row['point']}: {row['hottest']} at most, in {row['samples']} samples")
