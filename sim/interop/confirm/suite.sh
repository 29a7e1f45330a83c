# Runs scenarios on Apache Kafka with `kafkasim confirm`. Arguments: SCENARIO[@VARIANT] (default: three everyday scenarios
# whose seeds derive from the commit). README.md in this folder describes how to record a result.
require_package iproute2 ip -Version
use_jars kafka
use_kafkasim
out=$work/confirm
mkdir -p "$out"

if [ $# = 0 ]; then
  commit=$(git rev-parse HEAD)
  for number in 1 2 3; do
    name=everyday-$((16#${commit:0:7}))$number
    "$KAFKASIM" show "soak/$name" >"$out/$name.toml"
    set -- "$@" "$out/$name.toml"
  done
fi

# The real run is one sample. Ten simulations often miss the rarer outcome of a race, such as that of a client's metadata refresh.
different=()
for scenario; do
  "$KAFKASIM" confirm "$scenario" --kafka "$jars" --runs 50 --out "$out" || different+=("$scenario")
done
[ ${#different[@]} = 0 ] || { echo "not confirmed: ${different[*]}" >&2 && exit 1; }
