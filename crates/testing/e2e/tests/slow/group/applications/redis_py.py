"""Appends to a list with redis-py."""

import os

import redis
from driver import LOGIN, NAME, TLS, drive

if "SENTINELS" in os.environ:
    sentinels = redis.Sentinel([(host, 26379) for host in os.environ["SENTINELS"].split()], sentinel_kwargs=TLS)
    client = sentinels.master_for("shop", **LOGIN, **TLS)
else:
    client = redis.Redis("shop.example.com", 16379, **LOGIN, **TLS)

drive(lambda number: client.rpush(NAME, number), lambda numbers, _: numbers - set(map(int, client.lrange(NAME, 0, -1))))
