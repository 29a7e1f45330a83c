#!/usr/bin/env bash
# kcat, which is an older librdkafka. Arguments: bootstrap.servers, and `storm` for the conversation that lasts as long as one.
set -uo pipefail
servers=$1
time_limit=${TIMEOUT:-60}
largest=1048516 # bytes of a value that fills a batch of max.message.bytes, alone in it
out=$(mktemp -d)
trap 'rm -rf "$out"; jobs -p | xargs -r kill 2>/dev/null' EXIT

ask() { timeout $time_limit kcat -b "$servers" -X log_level=2 "$@"; }
write() { ask -P -p 0 -t "$@"; }                     # topic, options; records from standard input
read_all() { ask -C -e -p 0 -o beginning -t "$@"; } # topic, options

expect() { # what, expected, came
  [ "$2" = "$3" ] && return
  echo "$1: expected ${2:0:300}, came ${3:0:300}"
  exit 1
}

until_is() { # what, expected, and a command that says it in the end
  local what=$1 expected=$2 came deadline=$((SECONDS + time_limit))
  shift 2
  while came=$("$@"); [ "$came" != "$expected" ]; do
    [ $SECONDS -lt $deadline ] || expect "$what, after $time_limit s" "$expected" "$came"
    sleep 0.05
  done
}

metadata() {
  echo x | write kcat-metadata # asking for it makes it
  expect "brokers" "${servers//,/$'\n'}" "$(ask -L -J | grep -o '"brokers":[^]]*' | grep -o '127[^"]*')"
  expect "full ISRs" 2 "$(ask -L -J -t kcat-metadata | grep -o '"isrs":\[{"id":.},{"id":.},{"id":.}\]' | wc -l)"
}

acks() {
  seq 1 100 | write kcat-acks -X acks=0
  seq 101 200 | write kcat-acks -X acks=1
  seq 201 300 | write kcat-acks -X acks=all
  seq 301 400 | write kcat-acks -X enable.idempotence=true
  expect values "$(seq 1 400)" "$(read_all kcat-acks)"
}

compressions() {
  local codec expected=""
  for codec in none gzip snappy lz4 zstd; do
    seq -f "$codec %g" 1 100 | write kcat-compressions -X compression.codec=$codec
    expected+=$(seq -f "$codec %g" 1 100)$'\n'
  done
  expect values "${expected%$'\n'}" "$(read_all kcat-compressions)"
}

contents() {
  printf 'k:v' | write kcat-contents -K: -H same=1 -H same=2
  printf 'k:' | write kcat-contents -K: -Z
  expect records $'k=v [same=1,same=2]\nk=NULL []' "$(read_all kcat-contents -Z -f '%k=%s [%h]\n')"
}

places() {
  seq 0 99 | write kcat-places
  expect "from the middle of the batch" $'57\n58' "$(ask -C -t kcat-places -p 0 -o 57 -c 2)"
  expect "the last three" $'97\n98\n99' "$(ask -C -e -t kcat-places -p 0 -o -3)"
  echo late | write kcat-places
  local late
  late=$(ask -C -t kcat-places -p 0 -o 100 -c 1 -f %T)
  expect "place of a moment" "kcat-places [0] offset 100" "$(ask -Q -t "kcat-places:0:$late")"
  expect "from that moment on" late "$(ask -C -e -t kcat-places -p 0 -o "s@$late")"
}

sizes() {
  head -c $((largest + 1)) /dev/zero | tr '\0' x >"$out/larger"
  head -c $largest "$out/larger" >"$out/largest"
  write kcat-sizes -X message.max.bytes=2000000 "$out/largest"
  local refusal="% Delivery failed for message: Broker: Message size too large"
  expect "one byte more" "$refusal" "$(write kcat-sizes -X message.max.bytes=2000000 "$out/larger" 2>&1)"
  expect sizes $largest "$(read_all kcat-sizes -f '%S\n')"
}

share() { # assignor: two members share two partitions; when one leaves the other has both
  local topic=kcat-$1 member members=()
  seq 0 9 | write "$topic"
  for member in 1 2; do
    kcat -b "$servers" -X "partition.assignment.strategy=$1" -X heartbeat.interval.ms=200 -G "$topic" "$topic" \
      >/dev/null 2>"$out/$topic-$member" &
    members+=($!)
  done
  held() { # by each member, as its last word about it says
    for member in "$out/$topic"-*; do grep rebalanced "$member" | tail -1 | grep -o 'assigned: .*' | grep -o '\[' | wc -l; done | xargs
  }
  until_is "partitions of the two members" "1 1" held
  kill "${members[1]}"
  until_is "partitions of the one that is left" "2 0" held
  kill "${members[0]}"
}

groups() {
  member() { ask -e -X auto.offset.reset=earliest -G kcat-groups kcat-groups; }
  seq 0 49 | write kcat-groups
  expect "the first member" "$(seq 0 49)" "$(member)"
  seq 50 59 | write kcat-groups
  expect "the next one goes on" "$(seq 50 59)" "$(member)"
}

# Writes numbers until the storm is over, while members of a group read them, one after the other, until one has the last.
storm() {
  numbers() {
    local n=0
    until [ -e "$out/over" ]; do
      for _ in {1..50}; do echo "key $((n % 7)):$((n++))"; done
      sleep 0.1
    done
    echo $n >"$out/count"
  }
  numbers | kcat -b "$servers" -X log_level=2 -P -t kcat-storm -K: -X enable.idempotence=true &
  local writing=$!
  echo "kcat is here" | write storm
  partitions() { ask -L -J -t storm 2>/dev/null | grep -o '"partition":' | wc -l; }
  (trap 'touch "$out/over"' EXIT && until_is "partitions of the storm" 2 partitions) &
  local raging=$! deadline=$((SECONDS + 2 * time_limit))
  touch "$out/read"
  has_all() { [ -e "$out/count" ] && [ "$(sort -u "$out/read" | wc -l)" -ge "$(cat "$out/count")" ]; }
  until has_all || [ $SECONDS -gt $deadline ]; do
    ask -e -X auto.offset.reset=earliest -X session.timeout.ms=6000 -f '%p %o %s\n' -G kcat-storm kcat-storm >>"$out/read" 2>/dev/null
  done
  wait $raging || exit 1
  wait $writing || expect "end of the producer" 0 $?
  expect "every number once" "$(seq 0 $(($(cat "$out/count") - 1)))" "$(sort -u "$out/read" | cut -d' ' -f3 | sort -n)"
  sort -u "$out/read" | sort -n -k1,1 -k2,2 >"$out/log"
  expect "numbers before an earlier one of their key" "" "$(awk '{ k = $3 % 7 } $3 < last[k] { print } { last[k] = $3 }' "$out/log")"
  expect "offsets that the group skipped" "" "$(awk '$2 > next_[$1] + 0 { print } $2 >= next_[$1] { next_[$1] = $2 + 1 }' "$out/read")"
}

failed=0
converse() { # what, then a command
  local what=$1 came began=$SECONDS
  shift
  if came=$("$@" 2>&1); then
    echo "ok  kcat: $what ($((SECONDS - began)) s)"
  else
    echo "FAILED  kcat: $what: $came"
    failed=1
  fi
}

if [ "${2:-}" = storm ]; then
  converse "writes and reads through the storm" storm
else
  converse "brokers, and a topic that makes itself" metadata
  converse "acks=0, 1, all and idempotent" acks
  converse "none, gzip, snappy, lz4, zstd" compressions
  converse "keys, nulls, repeated headers" contents
  converse "middle of a batch, end, time" places
  converse "the largest record, and one that is larger" sizes
  converse "range" share range
  converse "roundrobin" share roundrobin
  converse "a group goes on where it committed" groups
fi
exit $failed
