# shellcheck shell=bash disable=SC2154
# The steps that clients/check and packaging/check share. They also run in macOS's bash 3.2 and in Git Bash on Windows.
# The caller sets `clients` to this directory and `work` to an empty one outside the checkout.
#
# test_LANGUAGE runs a package's own tests against STREAMKEEPER_BINARY. try_LANGUAGE then installs the built package in
# `work` and runs the first example of its README with the bundled binary.

# code_block PAGE LANGUAGE N prints the Nth code block in that language.
code_block() {
  awk -v start="\`\`\`$2" -v wanted="$3" '
    /^```/ { inside = 0 }
    inside && seen == wanted
    $0 == start { inside = 1; seen++ }
  ' "$1"
}

# example PACKAGE LANGUAGE [N] prints a code block (default: the first) of the package's README.
example() {
  code_block "$clients/$1/README.md" "$2" "${3:-1}"
}

# for_each_language FUNCTION_PREFIX [LANGUAGE...] calls PREFIX_LANGUAGE in a subshell with its own `work`.
for_each_language() {
  local prefix=$1 parent=$work work language
  shift
  [ $# -gt 0 ] || set -- python java node go
  for language; do
    echo "== $language"
    work=$parent/$language
    mkdir "$work"
    ("${prefix}_$language")
  done
}

create_venv() {
  python3 -m venv "$work/venv"
  PATH=$work/venv/bin:$work/venv/Scripts:$PATH
  pip install -q -r "$clients/python/requirements.txt"
}

test_python() {
  (cd "$clients/python" && python -W error -m pytest -q -n 2)
}

# try_python DIRECTORY
try_python() {
  mkdir "$work/tests"
  example python python >"$work/tests/test_orders.py"
  # pip selects the wheel by its tags.
  pip install -q --force-reinstall --no-index --find-links "$1" streamkeeper
  (cd "$work/tests" && env -u STREAMKEEPER_BINARY pytest -q)
}

test_java() {
  mvn -q -B -ntp -f "$clients/java" verify
}

# try_java DIRECTORY
try_java() {
  cp -r "$clients/examples/java" "$work"
  mkdir -p "$work/java/src/test/java"
  example java java >"$work/java/src/test/java/OrdersTest.java"
  mvn -q -B -ntp org.apache.maven.plugins:maven-install-plugin:3.1.4:install-file -Dfile="$(echo "$1"/*.jar)"
  XDG_CACHE_HOME=$work/cache env -u STREAMKEEPER_BINARY mvn -q -B -ntp -f "$work/java" test
  ls "$work"/cache/streamkeeper/*/streamkeeper* >/dev/null
}

npm_install() {
  npm install --prefer-offline --no-audit --no-fund --loglevel error "$@"
}

test_node() {
  (cd "$clients/node" && npm_install --no-package-lock && npm test --silent)
}

# Runs the tests in the current directory with the Jest and the Kafka client that `test_node` has installed.
run_jest() {
  NODE_PATH=$clients/node/node_modules "$clients/node/node_modules/.bin/jest" --rootDir . --silent
}

# try_node DIRECTORY
try_node() {
  mkdir "$work/tests"
  cd "$work/tests" || exit
  echo '{}' >package.json
  example node js >orders.test.js
  npm_install --save-dev "$1"/streamkeeper-[0-9]*.tgz
  # A package for one platform has the binary itself.
  [ -d node_modules/streamkeeper/bin ] || npm_install --save-optional "$1"/streamkeeper-[a-z]*.tgz
  (unset STREAMKEEPER_BINARY && run_jest)
}

test_go() {
  (cd "$clients/go" && go test -count 1 . && cd scenarios && go test -count 1 .)
}

# try_go DIRECTORY_WITH_THE_BINARY
try_go() {
  cp -r "$clients/go" "$work/streamkeeper"
  mkdir "$work/tests"
  cd "$work/tests" || exit
  example go go >orders_test.go
  go mod init orders
  go mod edit -require=streamkeeper@v0.3.0 -replace=streamkeeper=../streamkeeper
  go mod tidy
  PATH=$1:$PATH env -u STREAMKEEPER_BINARY go test .
}
