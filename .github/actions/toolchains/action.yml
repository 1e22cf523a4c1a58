name: Toolchains
description: Installs the versions of Go, Java and Node.js that the tests use.
runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with: { go-version: "1.26", cache: false }
    - uses: actions/setup-java@v5
      with: { distribution: temurin, java-version: "17" }
    - uses: actions/setup-node@v6
      with: { node-version: "20" }
