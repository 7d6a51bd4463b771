"""The settings of RQ's worker. With a URL instead, redis-py does not retry, and a busy worker exits when its connection breaks."""

from urllib.parse import urlparse

from driver import URL

REDIS_HOST = urlparse(URL).hostname
REDIS_PORT = urlparse(URL).port
