"""Django's cache and sessions under load, with the protocol of `support/queues/mod.rs`. No session that was saved may be lost."""

import contextlib
import os
import select
import sys

import django
import redis
from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache

sessions: dict[str, int] = {}


def request(number: int) -> None:
    values = {f"page:{number % 50}:{n}": number for n in range(10)}
    cache.set_many(values, timeout=600)
    assert cache.get_many(list(values)) == values
    session = SessionStore()
    session["user"] = number
    session.save()
    sessions[session.session_key] = number


def main() -> None:
    pool = {"ssl_ca_certs": os.environ["REDIS_CA_FILE"]}
    default = {
        "BACKEND": "django_redis.cache.RedisCache",
        "LOCATION": os.environ["REDIS_URL"].replace("redis://", "rediss://").replace("/0", "/1"),
        "OPTIONS": {"PASSWORD": os.environ["REDIS_PASSWORD"], "CONNECTION_POOL_KWARGS": pool},
    }
    settings.configure(SECRET_KEY="test", CACHES={"default": default})
    django.setup()
    while True:
        # Only a lost connection is tolerated: any error reply ends the program.
        with contextlib.suppress(redis.ConnectionError):
            request(len(sessions))
        if select.select([sys.stdin], [], [], 0.02)[0]:
            if not sys.stdin.readline():
                return
            request(len(sessions))
            assert all(SessionStore(key).get("user") == number for key, number in sessions.items())
            print("working", flush=True)


if __name__ == "__main__":
    main()
