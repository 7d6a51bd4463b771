"""arq, whose key prefixes are constants."""

import asyncio

from arq.connections import RedisSettings, create_pool
from driver import URL, drive


async def square(_context: dict, n: int) -> int:
    return n * n


class Worker:
    functions = [square]
    redis_settings = RedisSettings.from_dsn(URL)


async def squares(numbers: range, timeout: int) -> list[int]:
    async with await create_pool(Worker.redis_settings) as pool:
        jobs = [await pool.enqueue_job("square", n) for n in numbers]
        return [await job.result(timeout=timeout) for job in jobs]


if __name__ == "__main__":
    drive(["-m", "arq", "arq_jobs.Worker"], lambda numbers, timeout: asyncio.run(squares(numbers, timeout)))
