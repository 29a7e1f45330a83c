# Measures the peak memory of `kafkasim serve --data-dir` while records of 1,000 bytes are written, read,
# and read again after a restart. Fails above LIMIT megabytes (default: 300).
# Argument: megabytes to write (default: 1000). BROKERS sets the number of copies, BATCH the batch.size.
use_load_client
use_kafkasim
records=$(((${1:-1000} + 9) / 10 * 10000)) # the client reads 10,000 at once
port=${PORT:-29192} server=
home=$(mktemp -d "$work/memory.XXXXXX")
trap '[ -z "$server" ] || kill -KILL "$server"; rm -rf "$home"' EXIT

start() {
  "$KAFKASIM" serve --port "$port" --brokers "${BROKERS:-1}" --data-dir "$home/data" >"$home/out" &
  server=$!
  until grep -qs bootstrap.servers "$home/out"; do kill -0 "$server"; done
}

stop() {
  kill -TERM "$server"
  wait "$server" || { cat "$home/out"; return 1; }
  server=
  rm "$home/out"
}

take() { # name, produce or consume, size of a record
  local rate peak
  rate=$("$load" "$2" "127.0.0.1:$port" load "$records" "${@:3}")
  peak=$(awk '/VmHWM/ { print int($2 * 1024 / 1e6) }' "/proc/$server/status")
  printf '%-21s %5d MB/s, peak %4d MB\n' "$1" $((rate / 1000)) "$peak"
  [ "$peak" -le "${LIMIT:-300}" ]
}

start
take written produce 1000
take read consume
stop
start
take "read after a restart" consume
stop
