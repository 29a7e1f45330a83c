# Runs `kafkasim test` with real client libraries. Arguments: python, java, node, streams, go (default: all).
#
# SEEDS is the number of seeds on which each correct example must pass (default: 5).
# With BENCHMARK=1, each example also runs once with --speed 1, which takes ten minutes, and must be 30 times as fast without.
use_kafkasim
examples=$interop/test
out=$work/test-out
rm -rf "$out"
mkdir -p "$out"

kafkasim_test() { "$KAFKASIM" test --out "$out" "$@"; }

expect_failure() { # TEXT ARGUMENT...
  local output
  if output=$(kafkasim_test "${@:2}"); then echo "expected a failure: ${*:2}" && exit 1; fi
  grep -m1 "$1" <<<"$output" || { echo "$output" && exit 1; }
}

milliseconds_of() { # ARGUMENT...
  local start
  start=$(date +%s%3N)
  kafkasim_test "$@" >&2 || exit 1
  echo $(($(date +%s%3N) - start))
}

check_example() { # COMMAND...
  kafkasim_test $examples/failover.toml --seeds "1..${SEEDS:-5}" -- "$@"
  expect_failure 'never processed' $examples/failover.toml --seeds 1..10 -- "$@" commit-first
  [ -n "${BENCHMARK:-}" ] || return 0
  local fast real
  fast=$(milliseconds_of $examples/failover.toml -- "$@")
  real=$(milliseconds_of $examples/failover.toml --speed 1 -- "$@")
  echo "$1: $fast ms, and $real ms with --speed 1: $((real / fast)) times as fast"
  [ $((real / fast)) -ge 30 ]
}

use_java_examples() { # sets java, the command of a JVM with the examples
  use_jars streams
  javac -cp "$jars/*" -d "$out/classes" $examples/*.java
  java=(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$jars/*:$out/classes")
}

languages=("$@")
[ $# -gt 0 ] || languages=(python java node streams go)
for language in "${languages[@]}"; do
  case $language in
  python)
    use_python
    check_example "$python" $examples/billing.py
    kafkasim_test --reads orders --writes invoices -- "$python" $examples/billing.py
    ;;
  java)
    use_java_examples
    check_example "${java[@]}" Billing
    ;;
  node)
    use_node test
    check_example node "$scripts/billing.mjs"
    expect_failure 'reused sequence number' $examples/lost-response.toml --seeds 1..5 -- node "$scripts/orders.mjs"
    ;;
  streams)
    use_java_examples
    kafkasim_test --reads orders --writes invoices --guarantee none -- "${java[@]}" Counts "$out/state"
    ;;
  go)
    require Go go version
    printf 'package main\nimport "time"\nfunc main() { time.Sleep(3 * time.Second) }\n' >"$out/wait.go"
    go build -o "$out/wait" "$out/wait.go"
    expect_failure 'real time, because wait' quickstart --format json -- "$out/wait"
    ;;
  esac
  echo "$language: ok"
done
