name: Test

on:
  workflow_call:
    inputs:
      node:
        type: string
        required: true
      command:
        type: string
        required: true

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container:
      # The tests take Redis, Chromium and the databases from the packages of Debian 12.
      image: node:${{ inputs.node }}-bookworm
      # Tests kill workers and expect their orphaned children to disappear, which takes an init process.
      options: --init
    steps:
      - uses: actions/checkout@v5
        with:
          # test/compat builds the released versions from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Let Git read a checkout that belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install what "Getting started" expects of Python
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends python3-venv
      - run: ${{ inputs.command }}
