#!/bin/sh
# For `kafkasim drive --on-fault`, where the node with node.id=N runs in the container kafka-N.
set -eu
case $KAFKASIM_ACTION-$KAFKASIM_VERB in
  inject-crash) what=kill ;;
  inject-shutdown) what=stop ;;
  inject-pause) what=pause ;;
  undo-pause) what=unpause ;;
  undo-crash | undo-shutdown | inject-restart) what=start ;;
  *) echo "$0 cannot do $KAFKASIM_DETAIL" >&2; exit 1 ;;
esac
case $KAFKASIM_DETAIL in
  *'"mode":"power"'* | *'"mode":"wipe"'*) echo "$0 leaves disks alone" >&2; exit 1 ;;
esac
for node in $KAFKASIM_NODES; do docker $what "kafka-$node"; done
