"""Reads the measures of measured.toml from the trace and the report of a simulated run."""

import collections
import re

Event = collections.namedtuple("Event", "time host match")
STATE = r"@\d+ {}/0 .*leader (\w+) epoch (\d+) ISR \[(.*?)\] partition epoch (\d+) replicas \[(.*?)\]"
AT_ONCE_S = 1
"""The longest delay that is not a wait for a timer."""
MEASURES = {}
"""The label and the function of each measure. A function takes a `Run` and a topic, and returns a number or a text."""


class Run:
    """One seed. `start` and `end` are the times of the measured fault, in seconds."""

    def __init__(self, trace, report):
        lines = re.findall(r"^ *\d+ +([\d.]+)s +(\S+) +(.*)", trace, re.MULTILINE)
        self.lines, self.report = [(float(time), host, text) for time, host, text in lines], report
        faults = report["faults"]
        fault = next((fault for fault in faults if fault["id"] == "measured"), faults[0])
        self.start, self.end = fault["fired_at_us"] / 1e6, (fault["healed_at_us"] or 0) / 1e6
        self.settle = self.time("phase settle")

    def find(self, pattern, since=None):
        """The events whose text starts with `pattern`, by default from the start of the fault."""
        since, regex = self.start if since is None else since, re.compile(pattern)
        return [Event(time, host, match) for time, host, text in self.lines if time >= since and (match := regex.match(text))]

    def time(self, pattern, since=None):
        events = self.find(pattern, since)
        if not events:
            raise LookupError(f"expected an event `{pattern}`, saw none")
        return events[0].time

    def expiry(self):
        return self.time("expires session")

    def longest_pause(self, pattern):
        """The start and the end of the longest time without such an event that ends after the start of the fault."""
        times = [event.time for event in self.find(pattern, 0) if event.time < self.settle] + [self.settle]
        return max((pair for pair in zip(times, times[1:]) if pair[1] > self.start), key=lambda pair: pair[1] - pair[0])

    def anomalies(self, topic, *kinds):
        found = self.report["anomalies"]
        return sum(one["count"] for one in found if one["partition"] == f"{topic}/0" and one["anomaly"] in kinds)

    def relative_to_end(self, time):
        return f"{'after' if time >= self.end else 'before'} the fault ends"


def measure(label):
    return lambda function: MEASURES.setdefault(function.__name__, (label, function))[1]


@measure("states")
def states(run, topic):
    """Brokers are numbered from 1, in the order of the topic's first assignment. A re-created topic is left out."""
    replicas = run.find(STATE.format(topic), 0)[0].match[5].split(",")
    names = {broker: str(place + 1) for place, broker in enumerate(replicas)} | {"none": "-1"}
    deleted = min((event.time for event in run.find(rf"@\d+ topic {topic} deleted")), default=float("inf"))
    replayed = {event.match[0] for event in run.find(STATE.format(topic), 0) if event.time < run.start}
    seen = []
    for event in run.find(STATE.format(topic)):
        leader, epoch, isr = event.match.groups()[:3]
        if event.time < deleted and event.match[0] not in replayed:
            members = "".join(names[member] for member in isr.split(","))
            seen.append(f"{names[leader]}/{epoch}/{members}")
    return " → ".join(seen) or "unchanged"


@measure("session expires after (s)")
def expiry(run, _):
    return run.expiry() - run.start


@measure("longest time without an acknowledgement (s)")
def gap(run, topic):
    start, end = run.longest_pause(f"{topic}/0 acked")
    return end - start


def describe_pause(run, pattern):
    start, end = run.longest_pause(pattern)
    if end - start < AT_ONCE_S:
        return "continue"
    if end == run.settle:
        is_later = start > run.report["faults"][-1]["fired_at_us"] / 1e6 - AT_ONCE_S > run.start
        return "stop for good" + " after the next fault" * is_later
    return "stop until the fault ends" if end >= run.end else "pause"


@measure("writes")
def writes(run, topic):
    return describe_pause(run, f"{topic}/0 acked")


@measure("reads")
def reads(run, topic):
    return describe_pause(run, f"{topic}/0 consumes")


@measure("acks=all records lost")
def lost(run, topic):
    return str(run.anomalies(topic, "lost"))


@measure("acks=1 records lost")
def lost_acks_1(run, _):
    return run.anomalies("acks-1", "lost")


@measure("controller epoch")
def controller_epoch(run, _):
    epochs = [election["epoch"] for election in run.report["cluster"]["elections"]["controller"]]
    return f"+{epochs[-1] - epochs[0]}"


@measure("from the expiry to a new controller (s)")
def takeover(run, _):
    return run.time("creates the ephemeral znode /controller") - run.expiry()


@measure("the old controller resigns")
def resignation(run, _):
    return run.relative_to_end(run.time("controller no longer active"))


@measure("starts that exit with NodeExistsException")
def exits(run, _):
    return len(run.find("halts: NodeExistsException"))


@measure("from waking to the registration (s)")
def registration(run, _):
    return run.time(r"@\d+ broker 0 registered") - run.end


@measure("from the election until the old leader tries to shrink the ISR (s)")
def shrink(run, topic):
    return run.time(rf"{topic}/0 sends AlterPartition: ISR \[0,1,2\] -> ") - run.expiry()


@measure("sessions expired")
def expired(run, _):
    return str(len(run.find("expires session")))


@measure("from ZooKeeper's start until all brokers are connected (s)")
def reconnection(run, _):
    return run.find("connects session")[2].time - run.time("leads the ensemble")


@measure("unclean elections")
def unclean(run, _):
    return str(run.report["cluster"]["elections"]["partition_unclean"])


@measure("election")
def election(run, topic):
    elected = next(event.time for event in run.find(STATE.format(topic)) if event.match[1] != "none")
    for cause, pattern in ("registration", r"@\d+ broker 1 registered"), ("request", f"FAULT .*{topic}"):
        if any(0 <= elected - event.time < AT_ONCE_S for event in run.find(pattern)):
            return f"at once after the {cause}"
    return "later"


@measure("state that the returning follower is sent")
def deleted_state(run, topic):
    _, _, match = run.find(rf"{topic}/0 becomes follower: leader (\w+), epoch (\d+)", run.end)[0]
    return f"leader {match[1].replace('none', '-1')}, epoch {match[2]}"


@measure("deletion")
def deletion(run, topic):
    requested, times = run.time(rf"@\d+ topic {topic} deleted"), [event.time for event in run.find(f"{topic}/0 deleted")]
    late = [time for time in times if time > requested + AT_ONCE_S]
    return f"{len(times) - len(late)} logs at once, {len(late)} {run.relative_to_end(min(late, default=0))}"


@measure("creating it again")
def recreation(run, _):
    return ", ".join(event.match[1] for event in run.find(r".*: (?:rejected|refused)\D*?([A-Z_]{5,})")) or "succeeds"


@measure("sessions expire after ZooKeeper's start (s)")
def restored_expiry(run, _):
    return run.expiry() - run.time("leads the ensemble")


@measure("running brokers that ZooKeeper refuses")
def refused(run, _):
    return str(len({event.match[1] for event in run.find(r"refuses session (\w+)")}))


@measure("the restarted broker exits")
def halt(run, _):
    return "wrong cluster id" if run.find("halts: .*cluster.id") else "no"
