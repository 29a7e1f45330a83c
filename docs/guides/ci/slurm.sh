#!/usr/bin/env bash
# A suite as a Slurm array, and its merge; ends with the exit code of the merge.
# Start it in a directory that all nodes share, with kafkasim on their PATH.
set -euo pipefail
shards=${SHARDS:-100}
seeds=${SEEDS:-1..1000}
rm -rf kafkasim-out/shard-* # a job that never starts must leave a hole, not its last answer
mkdir -p kafkasim-out/logs

array=$(sbatch --parsable --array="1-$shards" --cpus-per-task=4 --time=1:00:00 --requeue --output=kafkasim-out/logs/%a.log \
  --wrap "kafkasim suite ./scenarios --seeds $seeds -j 4 --shard auto/$shards")

# afterany: a red shard must be reported, and a lost one named.
sbatch --wait --dependency="afterany:${array%%;*}" --output=kafkasim-out/logs/merge.log \
  --wrap "kafkasim merge kafkasim-out --junit kafkasim-out/junit.xml"
