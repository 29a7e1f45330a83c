# Sourced by sim/interop/run. The arguments are names of situations, or `prometheus`; by default all run.

require_package prometheus prometheus --version
use_python
use_kafkasim
use_jars metrics
agent=$(echo "$jars"/jmx_prometheus_javaagent-*.jar)
use_jars kafka
PYTHONPATH=$interop/kafka "$python" $interop/metrics/compare.py --jars "$jars" --agent "$agent" --kafkasim "$KAFKASIM" "$@"
