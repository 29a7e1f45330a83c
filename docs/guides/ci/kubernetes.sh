#!/usr/bin/env bash
# Runs the jobs of kubernetes.yml, which must be beside this script, in kubectl's current namespace. Prints the result
# of the merge, and exits with its exit code, or with 74 if a job could not run.
# TIMEOUT limits the wait for each job (default: 2h). A job that takes longer runs on, until the next call deletes it.
set -euo pipefail
manifest=$(dirname "$0")/kubernetes.yml

fail() { echo "kubernetes.sh: $1" >&2 && exit 74; }

# Starts the job of a step, and waits until it has completed or failed. `kubectl wait` can await only one of the two.
run_job() { # STEP
  local condition waiting=() status=0
  kubectl apply --filename "$manifest" --selector "step=$1" || fail "cannot start the job kafkasim-$1"
  for condition in complete failed; do
    kubectl wait "job/kafkasim-$1" --for "condition=$condition" --timeout "${TIMEOUT:-2h}" &
    waiting+=($!)
  done
  wait -n "${waiting[@]}" || status=$?
  kill "${waiting[@]}" 2>/dev/null || true
  [ $status = 0 ] || fail "the job kafkasim-$1 has not ended"
}

# Prints the exit code of a job with one pod, or nothing if its container did not run.
exit_code_of() { # STEP
  kubectl get pods --selector "job-name=kafkasim-$1" \
    --output 'jsonpath={.items[*].status.containerStatuses[*].state.terminated.exitCode}'
}

kubectl delete --filename "$manifest" --ignore-not-found --cascade=foreground || fail "cannot delete the earlier jobs"
run_job clean
[ "$(exit_code_of clean)" = 0 ] || fail "the job kafkasim-clean could not delete the earlier shards"
run_job suite # The merge also runs if a shard has failed, and reports it.
run_job merge
kubectl logs job/kafkasim-merge || true
code=$(exit_code_of merge) || true
[ -n "$code" ] || fail "the job kafkasim-merge has no exit code"
exit "$code"
