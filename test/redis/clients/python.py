"""Uses the Python libraries as an application does. Usage: python python.py REDIS_URL. Prints each one that works."""

import sys
from concurrent.futures import ThreadPoolExecutor

import redis
from django.conf import settings
from django.core.cache import cache

url = sys.argv[1]
names = sorted(f"item:{at}" for at in range(300))


def equal(found, wanted):
    assert found == wanted, f"found {found!r}, wanted {wanted!r}"


def redis_py():
    for options in ({}, {"protocol": 2}):
        client = redis.Redis.from_url(url, client_name="shop", **options)
        equal(client.flushdb(), True)
        equal(client.set("bytes", bytes(range(256)), ex=600, nx=True), True)
        equal(client.set("bytes", "other", nx=True), None)
        equal(client.getex("bytes", persist=True), bytes(range(256)))
        equal(client.ttl("bytes"), -1)
        equal(client.incrbyfloat("price", 1.5), 1.5)
        equal(client.pipeline().incr("hits").expire("hits", 600, nx=True).get("hits").execute(), [1, True, b"1"])
        equal(client.mset({name: name for name in names}), True)
        equal(sorted(key.decode() for key in client.scan_iter("item:*")), names)
        equal(client.info()["role"], "master")
        equal(client.client_info()["name"], "shop")
        assert str(client.client_id()) in [each["id"] for each in client.client_list()]
        assert len(client.slowlog_get(-1)) <= client.slowlog_len()
        equal(client.delete(*names), len(names))
        client.close()


def django_cache():
    settings.configure(CACHES={"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": url}})
    user = {"name": "größe 🧊", "photo": bytes(range(256))}
    cache.set("user", user)
    equal(cache.get("user"), user)
    equal([cache.add("user", "other"), cache.add("new", None), cache.has_key("new")], [False, True, True])
    equal(cache.get_or_set("page", lambda: "<p>"), "<p>")
    equal([cache.touch("page", 600), cache.touch("page", None), cache.touch("absent")], [True, True, False])
    cache.set("page", "expired", timeout=0)
    equal(cache.get("page"), None)

    cache.set_many({name: name for name in names}, timeout=600)
    equal(cache.get_many([*names, "absent"]), {name: name for name in names})
    assert 0 < redis.Redis.from_url(url).ttl(cache.make_key(names[-1])) <= 600
    cache.delete_many(names)
    equal(cache.get_many(names), {})

    cache.set("hits", 0)
    with ThreadPoolExecutor(4) as threads:
        equal(sorted(threads.map(lambda _: cache.incr("hits"), range(200))), list(range(1, 201)))
    equal(cache.decr("hits", 50), 150)
    cache.clear()
    equal(cache.get("user"), None)


for library, use in {"redis-py": redis_py, "Django": django_cache}.items():
    use()
    print(library)
