"""Runs rate limiters, tags, counters and locks with one client for each URL, all competing for the same keys.

Usage: python contention.py REDIS_URL... Prints the results as JSON, in a form that does not depend on timing.
"""

import asyncio
import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import cashews
import limits
import redis
from django.conf import settings
from django.core.cache import caches

urls = sys.argv[1:]


def compete(clients, count, call):
    """Makes `count` calls in several threads, spread over the clients, and returns the sorted results."""
    with ThreadPoolExecutor(2 * len(clients)) as threads:
        return sorted(threads.map(lambda at: call(clients[at % len(clients)]), range(count)))


def error_of(call):
    try:
        call()
    except (redis.RedisError, ValueError) as error:
        return type(error).__name__


def update_under_lock(client):
    """Reads and then writes a count, so two concurrent holders of the lock would return the same number."""
    with client.lock("report", timeout=600, sleep=0.01, blocking_timeout=30):
        count = int(client.get("reports") or 0) + 1
        client.set("reports", count)
        return count


def fixed_window():
    limiters = [limits.strategies.FixedWindowRateLimiter(limits.storage.storage_from_string(url)) for url in urls]
    limit = limits.parse("25/hour")
    allowed = sum(compete(limiters, 60, lambda limiter: limiter.hit(limit, "ada")))
    assert allowed == 25, allowed
    reset_time, remaining = limiters[0].get_window_stats(limit, "ada")
    limiters[1].clear(limit, "ada")
    return {
        "remaining": remaining,
        "hours to reset": round((reset_time - time.time()) / 3600),
        "after clear": [limiter.hit(limit, "ada", cost=10) for limiter in limiters],
    }


def redis_py_lock():
    clients = [redis.Redis.from_url(url, protocol=2 + at % 2) for at, url in enumerate(urls)]
    results = {"counts": compete(clients, 30, update_under_lock)}
    mine, other = (client.lock("report", timeout=3600, blocking=False) for client in clients[:2])
    results["acquired"] = [mine.acquire(), other.acquire()]
    results["extended"] = [mine.extend(3600), round(clients[2].ttl("report") / 3600)]
    results["reacquired"] = [mine.reacquire(), round(clients[2].ttl("report") / 3600)]
    clients[2].delete("report")
    results["taken over"] = [other.acquire(), error_of(mine.reacquire), error_of(mine.release), other.owned()]
    return results


def django_redis():
    settings.configure(
        CACHES={str(at): {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url} for at, url in enumerate(urls)}
    )
    clients = caches.all()
    clients[0].set("hits", 0, timeout=3600)
    return {
        "increments": compete(clients, 200, lambda cache: cache.incr("hits")),
        "decremented": clients[1].decr("hits", 50),
        "hours to live": round(clients[2].ttl("hits") / 3600),
        "missing": [error_of(lambda: clients[0].incr("absent")), clients[1].incr("absent", ignore_key_check=True)],
        "counts": compete(clients, 30, update_under_lock),
    }


async def cashews_tags_and_limit():
    clients = [cashews.Cache() for _ in urls]
    for cache, url in zip(clients, urls):
        cache.setup(url, suppress=False, socket_timeout=60, wait_for_connection_timeout=60)
        await cache.init()

    pages = [f"page:{at}" for at in range(250)]
    tags = ["even", "odd"]
    await asyncio.gather(
        *(clients[at % len(clients)].set(page, at, expire=3600, tags=[tags[at % 2]]) for at, page in enumerate(pages))
    )
    await asyncio.gather(*(cache.delete_tags("even") for cache in clients))
    left = [value for value in await clients[0].get_many(*pages) if value is not None]
    assert left == list(range(1, 250, 2)), left

    async def visit(user):
        return "allowed"

    limit = {"limit": 5, "period": 3600, "key": "visits:{user}", "action": lambda user: "refused"}
    limited = [cache.slice_rate_limit(**limit)(visit) for cache in clients]

    async def visits_of(user):
        # The library counts only the calls before the caller's own time, so concurrent calls of one user would race.
        return [await limited[at % len(limited)](user) for at in range(12)]

    visits = await asyncio.gather(*map(visits_of, range(6)))
    assert all(each.count("allowed") == 5 for each in visits), visits
    for cache in clients:
        await cache.close()
    return {"left": left, "visits": visits}


results = {
    "limits": fixed_window(),
    "redis-py Lock": redis_py_lock(),
    "django-redis": django_redis(),
    "cashews": asyncio.run(cashews_tags_and_limit()),
}
print(json.dumps(results))
