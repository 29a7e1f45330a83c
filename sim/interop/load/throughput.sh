# Measures the throughput of `kafkasim serve`, in memory and with --data-dir: three brokers, one partition
# with three replicas, records of 100 bytes, acks=all. Prints the best of ROUNDS rounds of RECORDS records,
# because other load on the machine can only lower a figure.
use_load_client
use_kafkasim
port=${PORT:-29192}
records=${RECORDS:-5000000}
rounds=${ROUNDS:-3}
declare -A best least

ticks() { awk '{ print $14 + $15 }' "/proc/$server/stat"; }

take() { # arguments of the client: one round
  local before figure used
  before=$(ticks)
  figure=$("$load" "$@")
  used=$((($(ticks) - before) * 1000000 / $(getconf CLK_TCK) * 1000 / records))
  best[$1]=$((figure > ${best[$1]:-0} ? figure : best[$1]))
  least[$1]=$((used < ${least[$1]:-used + 1} ? used : least[$1]))
}

measure() { # name, arguments of serve
  local name=$1 round way
  shift
  best=() least=()
  "$KAFKASIM" serve --port "$port" "$@" >"$work/load.out" &
  server=$!
  trap 'kill "$server" 2>/dev/null || true' EXIT
  until grep -q bootstrap.servers "$work/load.out"; do kill -0 "$server"; done
  for round in $(seq "$rounds"); do
    take produce "127.0.0.1:$port" "load-$round" "$records" 100
    take consume "127.0.0.1:$port" "load-$round" "$records"
  done
  kill -TERM "$server"
  wait "$server" || { cat "$work/load.out"; return 1; }
  for way in produce consume; do
    printf '%-11s %s %8d records/s, %4d CPU ms of the server per million\n' "$name" "$way" "${best[$way]}" "${least[$way]}"
  done
}

echo "load of the machine: $(cut -d' ' -f1-3 /proc/loadavg), $(nproc) cores"
measure "in memory"
rm -rf "$work/load-data"
measure "--data-dir" --data-dir "$work/load-data"
rm -rf "$work/load-data"
