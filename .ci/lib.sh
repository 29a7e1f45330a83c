# Helpers for .ci/run, .ci/nightly and sim/interop/run. Source this file in the repository root.

unset RUSTFLAGS # It would replace the flags in .cargo/config.toml.
target=$(mkdir -p "${CARGO_TARGET_DIR:-target}" && cd "${CARGO_TARGET_DIR:-target}" && pwd)

# The exit code of a step that could not run on this machine, as in Automake.
SKIPPED=77

contains() { # WORD LIST...
  local item
  for item in "${@:2}"; do [ "$item" != "$1" ] || return 0; done
  return 1
}

# Skips the current step unless COMMAND succeeds.
require() { # DESCRIPTION COMMAND...
  if "${@:2}" >/dev/null 2>&1; then return; fi
  echo "skipped: needs $1 (\`${*:2}\` failed)" >&2
  exit $SKIPPED
}

# Like require, but first installs the Debian package if it is missing and the user is root.
require_package() { # PACKAGE COMMAND...
  if ! "${@:2}" >/dev/null 2>&1 && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
    { apt-get -qq update && apt-get -qq install --no-install-recommends "$1"; } >/dev/null || true
  fi
  require "the package $1" "${@:2}"
}

# Runs the steps named in the arguments, or all of the array `steps`, by calling `run_step NAME`.
# A failed step does not stop the others. Prints the result and the wall and CPU time of each.
# Returns 0 if all passed, 1 if any failed, and otherwise SKIPPED if any was skipped.
run_steps() {
  local step start cpu_start status failed=() skipped=() summary=""
  if [ "${1:-}" = --list ]; then printf '%s\n' "${steps[@]}" && return; fi
  [ $# -gt 0 ] || set -- "${steps[@]}"
  for step in "$@"; do
    contains "$step" "${steps[@]}" || { echo "unknown step $step; the steps are: ${steps[*]}" >&2 && return 64; }
  done
  for step in "$@"; do
    printf '\n== %s\n' "$step"
    measure_cpu
    start=$SECONDS cpu_start=$cpu
    # Not `( ... ) || status=$?`: Bash ignores `set -e` anywhere to the left of `||`.
    set +e
    (set -e; run_step "$step")
    status=$?
    set -e
    case $status in
      0) status=passed ;;
      "$SKIPPED") status=SKIPPED skipped+=("$step") ;;
      *) status=FAILED failed+=("$step") ;;
    esac
    measure_cpu
    summary+=$(printf '%-21s %-8s %s' "$step" "$status" "$(durations $((SECONDS - start)) $((cpu - cpu_start)))")$'\n'
  done
  printf '\n== summary\n%s%-30s %s\n\n' "$summary" total "$(durations $SECONDS $cpu)"
  [ ${#skipped[@]} = 0 ] || echo "skipped: ${skipped[*]}"
  [ ${#failed[@]} = 0 ] || { echo "failed: ${failed[*]}" && return 1; }
  [ ${#skipped[@]} = 0 ] || return $SKIPPED
  if [ "$*" = "${steps[*]}" ]; then echo "all steps passed"; else echo "passed: $*"; fi
}

# Sets `cpu` to the CPU-seconds of all commands that have ended. In a subshell, `times` would start from zero.
measure_cpu() {
  times >"$target/times-$$"
  cpu=$(awk -F '[ms ]+' 'NR == 2 { printf "%d", ($1 + $3) * 60 + $2 + $4 }' "$target/times-$$")
  rm "$target/times-$$"
}

durations() { printf '%3d:%02d  %3d:%02d CPU' $(($1 / 60)) $(($1 % 60)) $(($2 / 60)) $(($2 % 60)); } # SECONDS CPU-SECONDS
