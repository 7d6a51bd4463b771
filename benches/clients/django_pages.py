"""For libraries.py: a job is one page of a shop, with Django's Redis cache and sessions in that cache."""

import os
import random
import sys

from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache

VISITORS, PRODUCTS = 50, 200
BACKEND = "django.core.cache.backends.redis.RedisCache"

source = random.Random(1)
cookies: dict[int, str] = {}


def page(visitor: int) -> None:
    session = SessionStore(cookies.get(visitor))
    assert session.get("visitor") == (visitor if visitor in cookies else None)
    if visitor not in cookies or source.random() < 0.2:
        session.update({"visitor": visitor, "basket": source.sample(range(PRODUCTS), 5)})
        session.save()
        cookies[visitor] = session.session_key

    if not cache.add(f"requests:{visitor}", 1):
        cache.incr(f"requests:{visitor}")

    shown = [f"product:{number}" for number in source.sample(range(PRODUCTS), 8)]
    cached = cache.get_many(shown)
    cache.set_many({key: {"title": key, "description": "d" * 600} for key in shown if key not in cached})
    assert cache.get_or_set(f"sidebar:{visitor}", "s" * 8000) == "s" * 8000
    if source.random() < 0.1:
        cache.delete_many([shown[0], f"sidebar:{visitor}"])


if __name__ == "__main__":
    # No key expires during a run, however slow the machine is.
    default = {"BACKEND": BACKEND, "LOCATION": f"redis://127.0.0.1:{os.environ['PORT']}", "TIMEOUT": 86400}
    settings.configure(SECRET_KEY="benchmark", CACHES={"default": default})
    for line in sys.stdin:
        for _ in range(int(line)):
            page(source.randrange(VISITORS))
        print("done", flush=True)
