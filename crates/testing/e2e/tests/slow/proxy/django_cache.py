"""Django's cache API, with the settings for a single server."""

import os

import django
from django.conf import settings
from django.core.cache import cache


def main() -> None:
    settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": os.environ["REDIS_URL"]}})
    django.setup()
    values = {f"user:{n}": {"id": n} for n in range(200)}
    cache.set_many(values, timeout=600)
    assert cache.get_many([*values, "missing"]) == values
    assert 0 < cache.ttl("user:7") <= 600
    assert cache.add("hits", 1) and not cache.add("hits", 5)
    assert cache.incr("hits") == 2
    assert cache.get_or_set("lazy", lambda: "made") == "made"
    assert set(cache.iter_keys("user:*")) == set(values)
    with cache.lock("lock", timeout=60):
        assert not cache.lock("lock").acquire(blocking=False)
    cache.delete_many([f"user:{n}" for n in range(100)])
    assert len(cache.keys("user:*")) == 100
    assert cache.delete_pattern("user:1*") == 100
    cache.clear()
    assert cache.get("hits") is None
    print("passed")


if __name__ == "__main__":
    main()
