# shellcheck shell=bash disable=SC2034,SC2154
# The parts that the benchmarks `import` and `export` share. They set `binary` and `megabytes`, and then source this file.
root=$(dirname "$(realpath "$0")")/..
jars=$root/target/tmp/interop/mirror-maker-benchmark
port=${FIRST_PORT:-25100}
source=127.0.0.1:$port target=127.0.0.1:$((port + 3)) partitions=8 pids=()
work=$(mktemp -d)
trap 'kill -9 "${pids[@]}" 2>/dev/null; wait 2>/dev/null; rm -rf "$work"' EXIT
cd "$work" || exit
ln -s "$binary" kafka-get-offsets

# within SECONDS COMMAND...
within() {
  local deadline=$((SECONDS + $1))
  until "${@:2}" >/dev/null 2>&1; do
    [ $SECONDS -lt $deadline ] || { echo "error: timed out: ${*:2}" >&2 && exit 1; }
    sleep 0.5
  done
}

start_kafka() {
  KAFKA_JVM='-Xms1g -Xmx1g' "$root/tests/interop/kafka/start" 4.4.0 "kafka-${1#*:}" 0 1 "${1#*:}" >>kafka.log 2>&1 &
  pids+=($!)
  within 300 "$binary" topics list -b "$1"
}

# Appends this many megabytes of random records of 1,000 bytes.
fill() {
  head -c $(($1 * 750000)) /dev/urandom | base64 --wrap 1000 | "$binary" produce orders -b "$source"
}

# has_all_records MEGABYTES
has_all_records() {
  ./kafka-get-offsets --topic orders --bootstrap-server "$target" |
    awk -F: -v count=$(($1 * 1000)) '{ sum += $3 } END { exit sum < count }'
}

[ -d "$jars" ] || mvn -q -B -f "$root/tests/interop/kafka/mirror-maker.xml" -DoutputDirectory="$jars" \
  org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies

# MirrorMaker gets a task per CPU, and larger batches than its default of 16 KiB.
time_mirror_maker() {
  printf '%s\n' clusters=old,new "old.bootstrap.servers=$source" "new.bootstrap.servers=$target" \
    'old->new.enabled=true' 'old->new.topics=orders' tasks.max=2 new.producer.batch.size=524288 plugin.discovery=service_load \
    replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy \
    {,{checkpoints,heartbeats,offset-syncs}.topic.,{offset,status,config}.storage.}replication.factor=1 >mm2.properties
  sync
  began=$SECONDS
  java -Xmx1g -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$jars/*" org.apache.kafka.connect.mirror.MirrorMaker \
    mm2.properties >mirror-maker.log 2>&1 &
  pids+=($!)
  within 300 "$binary" topics describe orders -b "$target"
  started=$((SECONDS - began))
  within 3600 has_all_records "$megabytes"
  echo "MirrorMaker 2 of $megabytes MB: $((SECONDS - began)) s, of which $started s are its startup"
}
