# Sends the same requests to Apache Kafka and to `kafkasim serve` and compares the responses (docs/concepts/fidelity.md).
# Arguments: those of oracle.py, or --configs to regenerate the broker's table of Kafka's configs.
configs=broker/src/config/documented.tsv

use_jars kafka
java -cp "$jars/*" "$interop/kafka/Configs.java" >"$work/configs.tsv"
[ "${1:-}" != --configs ] || exec cp "$work/configs.tsv" $configs
diff "$work/configs.tsv" $configs

use_python
use_kafkasim
"$python" "$interop/kafka/oracle.py" --jars "$jars" --kafkasim "$KAFKASIM" "$@"
