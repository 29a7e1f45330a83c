#!/usr/bin/env bash
# Keeps what `kafkasim explore` finds, from one job to the next. STORE is a directory that your CI caches.
#
#   corpus.sh restore STORE    brings the finds to kafkasim-out/corpus and runs each: exit code 1 while one is still red
#   corpus.sh save STORE       adds this job's finds, each once
#
# A cache may be evicted: `kafkasim shrink FILE --save NAME` keeps a find for good.
set -euo pipefail
shopt -s nullglob
out=kafkasim-out

restore() {
  local file answer status count=0 red=0
  mkdir -p $out/corpus
  for file in "$1"/*.toml; do
    cp "$file" $out/corpus/
    status=0
    answer=$(kafkasim run "$out/corpus/${file##*/}" 2>&1) || status=$?
    count=$((count + 1))
    case $status in
      0) ;;
      2) printf '%s\n\n' "$answer" ;; # inconclusive: with other code its faults may find no target
      *) printf '%s\n\n' "$answer" && red=$((red + 1)) ;;
    esac
  done
  echo "$red of $count earlier finds are still red"
  [ $red = 0 ]
}

save() {
  local file sum
  mkdir -p "$1"
  for file in "$out"/{soak,explore}/*.toml; do
    sum=$(cksum <"$file")
    cp "$file" "$1/.part"
    mv "$1/.part" "$1/${sum%% *}-${file##*/}"
  done
}

case $#:${1:-} in
  2:restore | 2:save) "$1" "$2" ;;
  *) echo "usage: corpus.sh restore|save STORE" >&2 && exit 64 ;;
esac
