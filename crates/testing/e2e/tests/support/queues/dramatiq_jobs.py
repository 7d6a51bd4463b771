"""Dramatiq with results and delayed messages."""

import dramatiq
from dramatiq.brokers.redis import RedisBroker
from dramatiq.results import Results
from dramatiq.results.backends import RedisBackend
from driver import TAG, URL, drive
from redis import Redis

broker = RedisBroker(url=URL, namespace=TAG or "dramatiq")
broker.add_middleware(Results(backend=RedisBackend(client=Redis.from_url(URL, socket_timeout=None))))
dramatiq.set_broker(broker)


@dramatiq.actor(store_results=True)
def square(n: int) -> int:
    return n * n


def squares(numbers: range, timeout: int) -> list[int]:
    messages = [square.send_with_options(args=(n,), delay=n or None) for n in numbers]
    return [message.get_result(block=True, timeout=timeout * 1000) for message in messages]


if __name__ == "__main__":
    drive(["-m", "dramatiq", "dramatiq_jobs", "--processes", "1", "--threads", "2"], squares)
