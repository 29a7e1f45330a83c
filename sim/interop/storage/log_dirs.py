"""Apache Kafka and `kafkasim serve`, each with three log directories: new logs, moves and cordons must come to the same.

Usage: log_dirs.py JARS KAFKASIM [FIRST_PORT], with what compare.py needs.
"""

import sys
import tempfile
from pathlib import Path

from compare import MINUTE, equal, pair, until


def conversation(broker, home):
    """Yields what is answered."""

    def create(topic, only_asks=False, **shape):
        wanted = dict(name=topic, num_partitions=-1, replication_factor=-1) | shape
        return broker.call("CreateTopics", 7, topics=[wanted], timeout_ms=MINUTE, validate_only=only_asks).topics[0].error_code

    def places():
        results = broker.call("DescribeLogDirs", 4, topics=None).results
        return sorted((topic.name, Path(one.log_dir).name, log.is_future_key, log.partition_size) for one in results for topic in one.topics for log in topic.partitions)

    def move(topic, to, partition=0):
        dirs = [dict(path=str(home / to), topics=[dict(name=topic, partitions=[partition])])]
        return broker.call("AlterReplicaLogDirs", 2, dirs=dirs).results[0].partitions[0].error_code

    def cordon(value):
        configs = [dict(name="cordoned.log.dirs", config_operation=0, value=value)]
        broker.done("IncrementalAlterConfigs", 1, lambda a: a.responses[0], resources=[dict(resource_type=4, resource_name="0", configs=configs)])

    def fill(topics):
        for topic in topics:
            until(lambda: create(topic) == 0)
            broker.write(topic, "W", 0, [(1 << 40, b"k", b"v" * 100, [])])
        return places()

    with broker:
        yield fill("pqrs")
        yield move("p", "nowhere"), move("unknown", "b"), move("p", "b", 7), move("p", "a"), move("p", "c")
        until(lambda: [place[1:3] for place in places() if place[0] == "p"] == [("c", False)])
        yield places(), broker.read("p")
        cordon(str(home / "b"))
        yield fill("tuv"), move("p", "b")
        cordon("*")
        yield until(lambda: create("w", only_asks=True)), create("w", assignments=[dict(partition_index=0, broker_ids=[0])])
        cordon("")
        yield fill("w")
    with broker:
        yield broker.read("p"), places()


def main(home, jars, kafkasim, port=22000):
    config = {"log.dirs": ",".join(str(home / name) for name in "abc"), "log.retention.ms": -1}
    real, ours, _ = pair(home, jars, kafkasim, int(port), config)
    print(equal("log directories", *(list(conversation(broker, home)) for broker in (real, ours))), "steps are equal")
    ours.assert_passed()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        main(Path(directory), *sys.argv[1:])
