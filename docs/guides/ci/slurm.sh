#!/usr/bin/env bash
# Runs a kafkasim command as a Slurm array, merges its shards, and exits with the exit code of the merge.
# Start it in a directory that all nodes share, with kafkasim on their PATH. The result is in kafkasim-out/logs/merge.log.
#
#   slurm.sh                                the suite in ./scenarios
#   slurm.sh certify quickstart --twice     another command: certify, explore or sweep
set -euo pipefail
shards=${SHARDS:-100}
[ $# -gt 0 ] || set -- suite ./scenarios --seeds "${SEEDS:-1..1000}"
merge="kafkasim merge kafkasim-out --out kafkasim-out"
[ "$1" != suite ] || merge+=" --junit kafkasim-out/junit.xml"
rm -rf kafkasim-out/shard-* kafkasim-out/logs # The merge must not use an old result of a job that never starts.
mkdir -p kafkasim-out/logs

# A requeued job resumes its shard and appends to its log.
array=$(sbatch --parsable --array="1-$shards" --cpus-per-task=4 --time=1:00:00 --requeue \
  --open-mode=append --output=kafkasim-out/logs/%a.log \
  --wrap "kafkasim ${*@Q} -j 4 --shard auto/$shards --out kafkasim-out")

# afterany: the merge also runs if a shard has failed or is missing, and reports it.
sbatch --wait --dependency="afterany:${array%%;*}" --output=kafkasim-out/logs/merge.log --wrap "$merge"
