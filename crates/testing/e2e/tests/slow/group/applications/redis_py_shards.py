"""Appends each number to lists on all shards with redis-py, as a cluster client or a plain one."""

import os

import redis
from driver import LOGIN, NAME, TLS, drive

# One tag in each eighth of the slots.
KEYS = [f"{{{tag}}}{NAME}" for tag in "3b2c1d0a"]
if os.environ["MODE"] == "cluster":
    seeds = [redis.cluster.ClusterNode(host, 6379) for host in ("db1", "db2", "db3")]
    client = redis.RedisCluster(startup_nodes=seeds, **LOGIN, **TLS)
else:
    client = redis.Redis("shop.example.com", 16379, **LOGIN, **TLS)

drive(
    lambda number: [client.rpush(key, number) for key in KEYS],
    lambda numbers, _: numbers - set.intersection(*(set(map(int, client.lrange(key, 0, -1))) for key in KEYS)),
)
