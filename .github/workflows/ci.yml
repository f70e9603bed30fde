name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # The oldest version that package.json allows.
  all:
    uses: ./.github/workflows/test.yml
    strategy:
      fail-fast: false
      matrix:
        shard: [1/4, 2/4, 3/4, 4/4]
    with:
      node: '20.19'
      command: .ci/run --shard=${{ matrix.shard }}
  # The later versions with long-term support. The nightly workflow runs every test on them.
  quick:
    uses: ./.github/workflows/test.yml
    strategy:
      fail-fast: false
      matrix:
        node: ['22', '24', '26']
    with:
      node: ${{ matrix.node }}
      command: npm test
