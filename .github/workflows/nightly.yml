name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml
    strategy:
      fail-fast: false
      matrix:
        node: ['20.19', '22', '24', '26']
        shard: [1/4, 2/4, 3/4, 4/4]
    with:
      node: ${{ matrix.node }}
      command: .ci/run --release --shard=${{ matrix.shard }}
