name: Test

on:
  workflow_call:
    inputs:
      python:
        description: A version to use instead of the one in .python-version. `3` is the newest release.
        type: string
        default: ''
      command:
        type: string
        required: true

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    container:
      # The tests take Redis, Chromium and the databases from the packages of Debian 12.
      image: node:26-bookworm
      # Tests kill workers and expect their orphaned children to disappear, which takes an init process.
      options: --init
    steps:
      - uses: actions/checkout@v7
        with:
          # test/compat builds the released versions from the history.
          fetch-depth: 0
          persist-credentials: false
      - name: Let Git read a checkout that belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # Debian 12 has Python 3.11, which is too old for the tests. It only installs uv here.
      - name: Install Python, and put it first on the PATH
        env:
          VERSION: ${{ inputs.python }}
          UV_PYTHON_INSTALL_DIR: /opt/python
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends python3-venv
          python3 -m venv "$RUNNER_TEMP/uv"
          "$RUNNER_TEMP/uv/bin/pip" install --quiet uv
          version=${VERSION:-$(cat .python-version)}
          "$RUNNER_TEMP/uv/bin/uv" python install --no-bin "$version"
          python=$("$RUNNER_TEMP/uv/bin/uv" python find --managed-python "$version")
          dirname "$python" >> "$GITHUB_PATH"
      - run: ${{ inputs.command }}
