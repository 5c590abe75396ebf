"""Adapts the requests that Schemathesis generates, so that they find entries and never ask for a wait or a 503."""
import os

import requests
import schemathesis

schemathesis.serializer.alias("application/vnd.ringhold.frames", "application/octet-stream")


def limit(case, name, highest, replacement):
    value = str((case.headers or {}).get(name, ""))
    if value.isascii() and value.isdigit() and replacement < int(value) <= highest:
        case.headers[name] = str(replacement)


@schemathesis.hook
def before_call(context, case, kwargs):
    # A random fleet ID would end every request with 421.
    if case.headers:
        case.headers.pop("ringhold-fleet-id", None)
    # The fleet keeps two copies of each entry.
    limit(case, "min-copies", 99, 2)
    # A long lease would make the next read of that key wait for ten seconds.
    if case.method.upper() == "GET":
        limit(case, "ringhold-lease", 60_000, 1)
    # Store about half of the keys first, because a random key always misses.
    if len(str((case.path_parameters or {}).get("key", ""))) % 2 == 1 and "/keys/" in case.path:
        path = "/".join(case.formatted_path.split("/")[:6])
        headers = {"authorization": f"Bearer {os.environ['RINGHOLD_TOKEN']}"}
        requests.put(case.operation.base_url.rstrip("/") + path, data=b"1", headers=headers, timeout=60)
