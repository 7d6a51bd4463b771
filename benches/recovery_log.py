#!/usr/bin/env python3
"""What the recovery log costs: all servers have the default save points, with which the peers keep no log.

  benches/recovery_log.py PEERS OURS [--only '4 KB'] [--scale 4]

The method is that of settings.py. The rows with `save ""` show the same load without the log.
"""

from __future__ import annotations

import dataclasses

from server import Options, keep, parser
from settings import GET, SET, Row, measure, unpipelined

SAVES = "--save '3600 1 300 100 60 10000'"
LARGE = Row("-t set -d 4096", requests=60_000, keys=10_000)
HUGE = Row("-t set -d 1000000", requests=500, pipeline=1, keys=100)


def with_saves(row: Row) -> Row:
    return dataclasses.replace(row, settings=SAVES)


ROWS = {
    "GET": with_saves(Row(GET, fill=SET)),
    "SET": with_saves(Row()),
    "SET, no pipeline": with_saves(unpipelined(Row())),
    "SET, no pipeline, one client": with_saves(Row(requests=8000, pipeline=1, clients=1)),
    "SET of 4 KB": with_saves(LARGE),
    'SET of 4 KB, `save ""`': LARGE,
    "SET of 1 MB, no pipeline": with_saves(HUGE),
    'SET of 1 MB, no pipeline, `save ""`': HUGE,
}

if __name__ == "__main__":
    arguments = parser(__doc__).parse_args(namespace=Options())
    keep(arguments, measure(arguments, ROWS).figures())
