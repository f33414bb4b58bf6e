"""The cache and the locks of django-redis, on two hosts.

Packages: python3-django-redis
"""
import pathlib
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "tools/harness"))
from checks import Checks, equal  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402

TIMEOUT = 30


def cache(checks, here, there):
    with checks.case("django-redis: what one host puts into the cache, the other finds; locks; patterns"):
        import django.conf
        django.conf.settings.configure(CACHES={
            name: {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"redis://127.0.0.1:{node.redis_port}/0"}
            for name, node in (("default", here), ("there", there))})
        from django.core.cache import caches
        ours, theirs = caches["default"], caches["there"]
        ours.set_many({f"page:{i}": {"number": i} for i in range(20)}, timeout=60)
        wait_until(lambda: theirs.get("page:19") == {"number": 19}, TIMEOUT, "the value on the other host")
        assert 0 < theirs.ttl("page:19") <= 60
        assert ours.add("page:20", 1) and not ours.add("page:20", 2)
        with ours.lock("page", timeout=300):
            assert not ours.lock("page", timeout=300).acquire(blocking=False)
        equal(ours.delete_pattern("page:*"), 21)
        wait_until(lambda: theirs.get("page:19") is None, TIMEOUT, "the delete on the other host")


def main():
    checks = Checks()
    with tempfile.TemporaryDirectory(prefix="starling-") as folder, Cluster(pathlib.Path(folder, "c"), 2) as cluster:
        cache(checks, *cluster.nodes)
    checks.end()


if __name__ == "__main__":
    main()
