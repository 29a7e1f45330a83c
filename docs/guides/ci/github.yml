# Scenarios on every commit, in four shards; random plans every night. Make `merge` the required check.
name: kafkasim

on:
  push: { branches: [main] }
  pull_request:
  schedule: [{ cron: "17 2 * * *" }]

permissions: { contents: read }

env:
  KAFKASIM_GIT: https://example.org/kafkasim.git # the git URL of kafkasim
  KAFKASIM_REVISION: "REVISION" # the hash of a commit; not a branch, because its build stays in the cache

jobs:
  # One binary and one times.json for all shards: a cache may change between two of them, an artifact does not.
  build:
    runs-on: ubuntu-24.04
    steps:
      - id: cache
        uses: actions/cache@v6
        with:
          path: |
            kit/kafkasim
            kit/corpus.sh
          key: kafkasim-binary-ubuntu-24.04-${{ runner.arch }}-${{ env.KAFKASIM_REVISION }}
      - name: Build kafkasim
        if: steps.cache.outputs.cache-hit != 'true'
        run: |
          git clone --quiet "$KAFKASIM_GIT" "$RUNNER_TEMP/kafkasim"
          cd "$RUNNER_TEMP/kafkasim"
          git checkout --quiet "$KAFKASIM_REVISION" --
          rustup toolchain install
          RUSTFLAGS="--cfg madsim" cargo build --release --locked --target-dir target
          install -D -t "$GITHUB_WORKSPACE/kit" target/release/kafkasim docs/guides/ci/corpus.sh
      - uses: actions/cache/restore@v6
        with:
          path: kafkasim-out/times.json
          key: kafkasim-times-${{ github.run_id }}
          restore-keys: kafkasim-times-
      - run: cp kafkasim-out/times.json kit/ 2>/dev/null || echo '{}' > kit/times.json
      - uses: actions/upload-artifact@v7
        with: { name: kit, path: kit, overwrite: true }

  suite:
    needs: build
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix: { shard: [1, 2, 3, 4] }
    env:
      SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: { name: kit, path: kit }
      - run: sudo install kit/kafkasim /usr/local/bin
      - run: kafkasim suite ./scenarios --seeds 1..10 --shard "$SHARD" --times kit/times.json
        continue-on-error: true # The merge decides, and also reports a shard that did not finish.
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v7
        with: { name: "part-${{ matrix.shard }}", path: kafkasim-out, overwrite: true }

  merge:
    needs: suite
    if: always() # a required check that is skipped counts as green
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/download-artifact@v8
        with: { name: kit, path: kit }
      - uses: actions/download-artifact@v8
        with: { pattern: part-*, path: kafkasim-out, merge-multiple: true }
      - run: sudo install kit/kafkasim /usr/local/bin
      - run: kafkasim merge kafkasim-out --github --junit kafkasim-out/junit.xml --html kafkasim-out/suite.html
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v7
        with: { name: kafkasim-out, path: kafkasim-out, overwrite: true }
      - if: ${{ !cancelled() }}
        uses: actions/cache/save@v6
        with:
          path: kafkasim-out/times.json
          key: kafkasim-times-${{ github.run_id }}-${{ github.run_attempt }}

  random-scenarios:
    needs: build
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/download-artifact@v8
        with: { name: kit, path: kit }
      - run: sudo install kit/kafkasim kit/corpus.sh /usr/local/bin
      - uses: actions/cache/restore@v6
        with:
          path: corpus
          key: kafkasim-corpus-${{ github.run_id }}
          restore-keys: kafkasim-corpus-
      - run: corpus.sh restore corpus
      - if: ${{ !cancelled() }}
        run: kafkasim explore --time 30m --seed "${GITHUB_RUN_NUMBER}000000"
      - if: always()
        run: corpus.sh save corpus
      - if: always()
        uses: actions/cache/save@v6
        with:
          path: corpus
          key: kafkasim-corpus-${{ github.run_id }}-${{ github.run_attempt }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with: { name: finds, path: kafkasim-out, overwrite: true }
