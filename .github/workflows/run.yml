# The steps that the merge gate and the nightly run share.
name: Run a command

on:
  workflow_call:
    inputs:
      command:
        type: string
        required: true
      timeout-minutes:
        type: number
        required: true

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.timeout-minutes }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/cache@v4
        with:
          path: ~/.cache/quire/rocksdb
          key: rocksdb-${{ runner.arch }}-${{ hashFiles('deploy/rocksdb', 'Cargo.lock') }}
          restore-keys: rocksdb-${{ runner.arch }}-
      # As root, because tests mount small file systems and install packages. CI is set, so no test can be skipped.
      - name: ${{ inputs.command }}
        env:
          COMMAND: ${{ inputs.command }}
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" sh -c "$COMMAND"
      - name: Upload failing fuzzer inputs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-failures
          path: ~/.cache/quire/fuzz/failures
          if-no-files-found: ignore
