# One job of the merge gate or of the nightly run: make, with a cache of the compiled dependencies.
name: Run make

on:
  workflow_call:
    inputs:
      targets:
        description: The arguments of make.
        type: string
        required: true
      as-root:
        description: Some tests mount file systems or install packages, and in CI no test may be skipped.
        type: boolean
        default: false
      timeout-minutes:
        type: number
        default: 60

env:
  CARGO_INCREMENTAL: "0"
  # The test programs are not cached, so that every run tests their installation.
  CACHED_PATHS: |
    ~/.cache/quire/rocksdb
    ~/.cache/quire/target
    ~/.cargo/registry

jobs:
  make:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.timeout-minutes }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false

      - id: cache
        uses: actions/cache/restore@v4
        with:
          path: ${{ env.CACHED_PATHS }}
          key: ${{ inputs.targets }}-${{ runner.arch }}-${{ hashFiles('Cargo.*', 'rust-toolchain.toml', 'deploy/rocksdb') }}

      - name: make ${{ inputs.targets }}
        env:
          TARGETS: ${{ inputs.targets }}
          RUN_AS: ${{ inputs.as-root && 'root' || 'runner' }}
        run: sudo --preserve-env --user "$RUN_AS" env "PATH=$PATH" "HOME=$HOME" sh -c "make $TARGETS"

      # Cargo recompiles the workspace's own crates after every checkout, so only the dependencies are worth saving.
      - name: Remove the workspace's crates from the cache
        if: ${{ !cancelled() }}
        run: |
          sudo chown --recursive "$USER" ~/.cache/quire ~/.cargo
          eval "$(make -s env)"
          cargo clean --workspace
          cargo clean --workspace --release

      # A failed test does not invalidate the dependencies.
      - if: ${{ !cancelled() && steps.cache.outputs.cache-hit != 'true' }}
        uses: actions/cache/save@v4
        with:
          path: ${{ env.CACHED_PATHS }}
          key: ${{ steps.cache.outputs.cache-primary-key }}

      - name: Upload test logs and failing fuzzer inputs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failures of ${{ inputs.targets }}
          path: |
            ~/.cache/quire/test-results
            ~/.cache/quire/fuzz/failures
          include-hidden-files: true
          if-no-files-found: ignore
