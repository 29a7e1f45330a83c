# Scenarios on every commit, in four shards; random plans every night. Make `merge` the required check.
name: kafkasim

on:
  push: { branches: [main] }
  pull_request:
  schedule: [{ cron: "17 2 * * *" }]

permissions: { contents: read }

env:
  KAFKASIM_SOURCE: . # where the sources of kafkasim are in your repository, such as a submodule

jobs:
  # One binary and one times.json for all shards: a cache may change between two of them, an artifact does not.
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
        with: { submodules: true }
      - uses: actions/cache/restore@v4
        with:
          path: kafkasim-out/times.json
          key: kafkasim-times-${{ github.run_id }}
          restore-keys: kafkasim-times-
      - run: |
          (cd "$KAFKASIM_SOURCE" && cargo build --release --locked)
          mkdir -p kit
          cp "$KAFKASIM_SOURCE"/{target/release/kafkasim,docs/guides/ci/corpus.sh} kit/
          cp kafkasim-out/times.json kit/ || echo '{}' > kit/times.json
      - uses: actions/upload-artifact@v4
        with: { name: kit, path: kit, overwrite: true }

  suite:
    needs: build
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix: { shard: [1, 2, 3, 4] }
    env:
      SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: { name: kit, path: kit }
      - run: sudo install kit/kafkasim /usr/local/bin
      - run: kafkasim suite ./scenarios --seeds 1..10 --shard "$SHARD" --times kit/times.json
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with: { name: "part-${{ matrix.shard }}", path: kafkasim-out, overwrite: true }

  merge:
    needs: suite
    if: always() # a required check that is skipped counts as green
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v4
        with: { name: kit, path: kit }
      - uses: actions/download-artifact@v4
        with: { pattern: part-*, path: kafkasim-out, merge-multiple: true }
      - run: sudo install kit/kafkasim /usr/local/bin
      - run: kafkasim merge kafkasim-out --github --junit kafkasim-out/junit.xml --html kafkasim-out/suite.html
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with: { name: kafkasim-out, path: kafkasim-out, overwrite: true }
      - if: ${{ !cancelled() }}
        uses: actions/cache/save@v4
        with:
          path: kafkasim-out/times.json
          key: kafkasim-times-${{ github.run_id }}-${{ github.run_attempt }}

  random-scenarios:
    needs: build
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v4
        with: { name: kit, path: kit }
      - run: sudo install kit/kafkasim kit/corpus.sh /usr/local/bin
      - uses: actions/cache/restore@v4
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
        uses: actions/cache/save@v4
        with:
          path: corpus
          key: kafkasim-corpus-${{ github.run_id }}-${{ github.run_attempt }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with: { name: finds, path: kafkasim-out, overwrite: true }
