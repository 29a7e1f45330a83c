"""Runs docs/guides/ci/slurm.sh on a private Slurm cluster of one node, with jobs that are requeued or cancelled.

Usage: slurm.py KAFKASIM [RUNS_PER_SHARD]
"""
import contextlib
import os
import pathlib
import shlex
import signal
import socket
import subprocess
import sys
import tempfile
import time

SCRIPT = pathlib.Path(__file__).resolve().parents[3] / "docs/guides/ci/slurm.sh"
SHARDS = 2
TIMEOUT_S = 600

SCENARIO = """
format   = 1
name     = "small"
cluster  = { brokers = 3 }
topic    = [{ name = "t", replication_factor = 3 }]
producer = [{ topic = "t", rate = "20/s" }]
phase    = [{ name = "run", for = "10s" }]
"""

# The node claims the four CPUs that a job requests, so jobs run one at a time. A requeued job waits for
# `cred_expire` seconds, by default 120.
CONFIG = """
ClusterName=kafkasim
SlurmctldHost={host}(127.0.0.1)
SlurmctldPort={ports[0]}
SlurmdPort={ports[1]}
SlurmUser=root
AuthType=auth/munge
AuthInfo=socket={dir}/munge.socket,cred_expire=10
StateSaveLocation={dir}/state
SlurmdSpoolDir={dir}/spool
SlurmctldPidFile={dir}/slurmctld.pid
SlurmdPidFile={dir}/slurmd.pid
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=none
MailProg=/bin/true
SchedulerParameters=sched_interval=1
SlurmdParameters=config_overrides
NodeName={host} NodeAddr=127.0.0.1 CPUs=4
PartitionName=all Nodes={host} Default=YES State=UP
"""


def output(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def wait_for(what, condition, interval_s=0.2):
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(f"expected {what} within {TIMEOUT_S} s")
        time.sleep(interval_s)


def expect(subject, expected, seen):
    if expected != seen:
        sys.exit(f"{subject}: expected {expected!r}, saw {seen!r}")


def expect_in(file, text):
    if text not in (seen := pathlib.Path(file).read_text()):
        sys.exit(f"{file}: expected {text!r} in {seen!r}")


def free_ports():
    with socket.create_server(("", 0)) as one, socket.create_server(("", 0)) as other:
        return [one.getsockname()[1], other.getsockname()[1]]


@contextlib.contextmanager
def running(*command, **options):
    """Runs a process until the block ends."""
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.terminate()


@contextlib.contextmanager
def cluster(dir):
    """Runs munged, slurmctld and slurmd with all their files in `dir`. Prints their log if the block fails."""
    dir.mkdir()
    host = socket.gethostname().split(".")[0]
    (dir / "slurm.conf").write_text(CONFIG.format(host=host, dir=dir, ports=free_ports()))
    os.environ["SLURM_CONF"] = str(dir / "slurm.conf")
    output("mungekey", "--create", f"--keyfile={dir}/munge.key")
    files = {"socket": "socket", "key-file": "key", "pid-file": "pid", "seed-file": "seed"}
    munged = ["munged", "--foreground", "--force", *(f"--{key}={dir}/munge.{end}" for key, end in files.items())]
    with contextlib.ExitStack() as stack:
        log = stack.enter_context(open(dir / "log", "w"))
        try:
            stack.enter_context(running(*munged, stdout=log, stderr=log))
            wait_for("the socket of munged", (dir / "munge.socket").exists)
            for daemon in ["slurmctld", "slurmd"]:
                stack.enter_context(running(daemon, "-D", stdout=log, stderr=log))
            wait_for("an idle node", lambda: output("sinfo", "--noheader", "--format=%T") == "idle")
            stack.callback(cancel_all_jobs)
            yield
        except BaseException:
            print((dir / "log").read_text(), file=sys.stderr)
            raise


def cancel_all_jobs():
    output("scancel", "--partition=all")
    wait_for("an empty queue", lambda: not output("squeue", "--noheader"))


def install(kafkasim, dir):
    """Puts kafkasim on the PATH, with a wrapper that records the job id and the process id of each shard."""
    dir.mkdir()
    record = '[ -z "$SLURM_ARRAY_TASK_ID" ] || echo "$SLURM_ARRAY_JOB_ID $$" >"job-$SLURM_ARRAY_TASK_ID"'
    (dir / "kafkasim").write_text(f'#!/bin/sh\n{record}\nexec {shlex.quote(kafkasim)} "$@"\n')
    (dir / "kafkasim").chmod(0o755)
    os.environ["PATH"] = f"{dir}:{os.environ['PATH']}"


def enter(dir):
    (dir / "scenarios").mkdir(parents=True)
    (dir / "scenarios/small.toml").write_text(SCENARIO)
    os.chdir(dir)


def run_script(arguments, seeds, *disruption):
    """Runs the script and returns its exit code. Calls `disruption` on the last shard's job after its first result.

    That is the last job of the array, so the merge would start at once if it did not wait for a requeued job.
    """
    journal = pathlib.Path(f"kafkasim-out/shard-{SHARDS}-of-{SHARDS}/journal.jsonl")
    with running(SCRIPT, *arguments, env={**os.environ, "SHARDS": str(SHARDS), "SEEDS": seeds}) as script:
        has_result = lambda: journal.exists() and journal.read_text().count("\n") > 1
        wait_for(f"a result in {journal}", lambda: has_result() or script.poll() is not None, interval_s=0.005)
        expect("the exit code of the script before the first result", None, script.poll())
        array, process = pathlib.Path(f"job-{SHARDS}").read_text().split()
        # The shard must not finish before Slurm kills it.
        os.kill(int(process), signal.SIGSTOP)
        output(*disruption, f"{array}_{SHARDS}")
        return script.wait(TIMEOUT_S)


def check_requeue(dir, arguments, seeds, report):
    """Checks that a requeued shard resumes, and that the merge has the result of one machine."""
    enter(dir / "one-machine")
    printed = output("kafkasim", *(arguments or ["suite", "./scenarios", "--seeds", seeds]))
    written = pathlib.Path(report).read_text()
    enter(dir / "cluster")
    expect("the exit code of the script", 0, run_script(arguments, seeds, "scontrol", "requeue"))
    expect_in(f"kafkasim-out/logs/{SHARDS}.log", "DUE TO JOB REQUEUE")
    expect_in(f"kafkasim-out/logs/{SHARDS}.log", "kafkasim: resuming: ")
    expect_in("kafkasim-out/logs/merge.log", printed)
    expect(report, written, pathlib.Path(report).read_text())
    print(f"{dir.name}: the requeued job resumed, and the merge equals the result of one machine", flush=True)


def check_cancel(dir, seeds):
    """Checks that the script fails if a shard is killed and not requeued."""
    enter(dir)
    expect("the exit code of the script", 5, run_script([], seeds, "scancel"))
    expect_in("kafkasim-out/logs/merge.log", f"shard {SHARDS}/{SHARDS} in ")
    print("suite: the merge refused the shard of a cancelled job", flush=True)


def main(kafkasim, runs_per_shard=300):
    seeds = f"1..{SHARDS * int(runs_per_shard)}"
    sweep = ["sweep", "scenarios/small.toml", "--set", "topic.t.partitions=2", "--seeds", seeds]
    with tempfile.TemporaryDirectory() as work:
        work = pathlib.Path(work)
        install(os.path.abspath(kafkasim), work / "bin")
        with cluster(work / "slurm"):
            check_requeue(work / "suite", [], seeds, "kafkasim-out/suite.json")
            check_requeue(work / "sweep", sweep, seeds, "kafkasim-out/small/sweep.json")
            check_cancel(work / "cancel", seeds)


if not 2 <= len(sys.argv) <= 3:
    sys.exit(__doc__)
main(*sys.argv[1:])
