"""Django's cache API at two sites with `maxmemory 32mb`. The arguments are their URLs."""

import os
import sys

import django
from django.conf import settings
from django.core.cache import caches
from redis import Redis

URLS = dict(zip(["default", "remote"], sys.argv[1:], strict=True))
SERVERS = [Redis.from_url(url) for url in URLS.values()]
PAGES = 5000
PAGE = os.urandom(20_000)


def sync() -> None:
    for server in SERVERS * 2:
        assert server.execute_command("SITE", "WAIT", 0) == 1


def main() -> None:
    settings.configure(CACHES={name: {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url} for name, url in URLS.items()})
    django.setup()
    here, there = both = [caches[name] for name in URLS]

    here.set_many({"user": {"id": 7}, "hits": 0}, timeout=600)
    sync()
    assert there.get("user") == {"id": 7} and 0 < there.ttl("user") <= 600
    here.incr("hits", 2)
    there.incr("hits", 3)
    there.delete("user")
    sync()
    assert [cache.get_many(["user", "hits"]) for cache in both] == [{"hits": 5}] * 2

    # Three times the limit. No write may be refused, and the cache must stay reasonably full.
    for n in range(PAGES):
        both[n % 2].set(f"page:{n}", (n, PAGE), timeout=600)
    sync()
    assert sum(server.info("stats")["evicted_keys"] for server in SERVERS) > 0
    for cache in both:
        pages = [cache.get(f"page:{n}") for n in range(PAGES)]
        assert all(page in (None, (n, PAGE)) for n, page in enumerate(pages))
        kept = (PAGES - pages.count(None)) * len(PAGE)
        assert 8 << 20 < kept < 32 << 20, kept

    there.clear()
    sync()
    assert [server.dbsize() for server in SERVERS] == [0, 0]
    assert here.add("hits", 1)
    sync()
    assert there.get("hits") == 1
    print("passed")


if __name__ == "__main__":
    main()
