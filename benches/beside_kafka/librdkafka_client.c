// Measures librdkafka with default settings, and prints one number. The first record of each partition is not read.
//
//   librdkafka-client produce BROKER TOPIC SECONDS   acknowledged records of 1 KiB per second
//   librdkafka-client consume BROKER TOPIC RECORDS   records per second, from the first record on
//   librdkafka-client latency BROKER TOPIC RECORDS   the p99 in ms from producer to consumer, at 1,000 records/s
//   librdkafka-client --version
#include <librdkafka/rdkafka.h> // Debian package: librdkafka-dev
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { RECORD_BYTES = 1024, LATENCY_RECORD_BYTES = 100, WARM_UP_RECORDS = 1000, TIMEOUT_MS = 120000 };

static const char *broker, *topic_name;
static long acknowledged;

static void fail(const char *reason) {
  fprintf(stderr, "librdkafka-client: %s\n", reason);
  exit(1);
}

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static void sleep_until(double seconds) {
  struct timespec time = {.tv_sec = seconds, .tv_nsec = (seconds - (time_t)seconds) * 1e9};
  clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, NULL);
}

static void on_delivery(rd_kafka_t *producer, const rd_kafka_message_t *message, void *context) {
  (void)producer, (void)context;
  if (message->err) fail(rd_kafka_err2str(message->err));
  acknowledged++;
}

struct client {
  rd_kafka_t *handle;
  rd_kafka_topic_t *topic;
  int partitions;
};

// Connects and loads the topic's metadata, so that neither is measured.
static struct client connect_as(rd_kafka_type_t type) {
  char error[512];
  rd_kafka_conf_t *config = rd_kafka_conf_new();
  if (rd_kafka_conf_set(config, "bootstrap.servers", broker, error, sizeof error)) fail(error);
  if (type == RD_KAFKA_PRODUCER) rd_kafka_conf_set_dr_msg_cb(config, on_delivery);
  rd_kafka_t *handle = rd_kafka_new(type, config, error, sizeof error);
  if (!handle) fail(error);
  rd_kafka_topic_t *topic = rd_kafka_topic_new(handle, topic_name, NULL);
  if (!topic) fail(rd_kafka_err2str(rd_kafka_last_error()));
  const struct rd_kafka_metadata *metadata;
  if (rd_kafka_metadata(handle, 0, topic, &metadata, TIMEOUT_MS)) fail("the topic's metadata did not arrive");
  return (struct client){handle, topic, metadata->topics[0].partition_cnt};
}

// Sends a record, and waits while the client's queue is full.
static void send_record(struct client producer, int flags, void *value, size_t size) {
  while (rd_kafka_produce(producer.topic, RD_KAFKA_PARTITION_UA, flags, value, size, NULL, 0, NULL) != 0) {
    if (rd_kafka_last_error() != RD_KAFKA_RESP_ERR__QUEUE_FULL) fail(rd_kafka_err2str(rd_kafka_last_error()));
    rd_kafka_poll(producer.handle, 1);
  }
}

static void flush(struct client producer) {
  if (rd_kafka_flush(producer.handle, TIMEOUT_MS)) fail("some records were not acknowledged within two minutes");
}

static double produce(long seconds) {
  static char value[RECORD_BYTES];
  for (size_t index = 0; index < sizeof value; index++) value[index] = rand();
  struct client producer = connect_as(RD_KAFKA_PRODUCER);
  send_record(producer, 0, value, sizeof value);
  flush(producer);
  acknowledged = 0;
  double started = now();
  while (now() - started < seconds) {
    for (int count = 0; count < 100; count++) send_record(producer, 0, value, sizeof value);
    rd_kafka_poll(producer.handle, 0);
  }
  flush(producer);
  return acknowledged / (now() - started);
}

// Returns the queue that receives the records of all partitions.
static rd_kafka_queue_t *start_consumer(void) {
  struct client consumer = connect_as(RD_KAFKA_CONSUMER);
  rd_kafka_queue_t *queue = rd_kafka_queue_new(consumer.handle);
  for (int partition = 0; partition < consumer.partitions; partition++) {
    if (rd_kafka_consume_start_queue(consumer.topic, partition, 1, queue)) fail(rd_kafka_err2str(rd_kafka_last_error()));
  }
  return queue;
}

static rd_kafka_message_t *next_record(rd_kafka_queue_t *queue) {
  rd_kafka_message_t *record = rd_kafka_consume_queue(queue, TIMEOUT_MS);
  if (!record) fail("no record arrived within two minutes");
  if (record->err) fail(rd_kafka_message_errstr(record));
  return record;
}

static double consume(long records) {
  rd_kafka_queue_t *queue = start_consumer();
  rd_kafka_message_destroy(next_record(queue));
  double started = now();
  for (long received = 1; received < records; received++) rd_kafka_message_destroy(next_record(queue));
  return (records - 1) / (now() - started);
}

// Sends one record per millisecond. Each value starts with the time at which the record was due.
static void *send_on_schedule(void *records) {
  struct client producer = connect_as(RD_KAFKA_PRODUCER);
  double value[LATENCY_RECORD_BYTES / sizeof(double) + 1] = {now()};
  for (long sent = 0; sent < *(long *)records; sent++, value[0] += 0.001) {
    sleep_until(value[0]);
    send_record(producer, RD_KAFKA_MSG_F_COPY, value, LATENCY_RECORD_BYTES);
    rd_kafka_poll(producer.handle, 0);
  }
  flush(producer);
  return NULL;
}

static int compare(const void *first, const void *second) {
  double difference = *(const double *)first - *(const double *)second;
  return (difference > 0) - (difference < 0);
}

static double latency(long records) {
  long total = WARM_UP_RECORDS + records;
  double *latencies = calloc(total, sizeof(double));
  if (!latencies) fail("out of memory");
  rd_kafka_queue_t *queue = start_consumer();
  pthread_t sender;
  if (pthread_create(&sender, NULL, send_on_schedule, &total)) fail("cannot start a thread");
  for (long received = 0; received < total; received++) {
    rd_kafka_message_t *record = next_record(queue);
    double due;
    memcpy(&due, record->payload, sizeof due);
    latencies[received] = now() - due;
    rd_kafka_message_destroy(record);
  }
  pthread_join(sender, NULL);
  qsort(latencies + WARM_UP_RECORDS, records, sizeof(double), compare);
  return latencies[WARM_UP_RECORDS + records * 99 / 100] * 1e3;
}

int main(int argc, char **argv) {
  if (argc == 2 && strcmp(argv[1], "--version") == 0) return puts(rd_kafka_version_str()) < 0;
  long number = argc == 5 ? atol(argv[4]) : 0;
  if (number <= 0) fail("expected MODE BROKER TOPIC and a positive number");
  broker = argv[2];
  topic_name = argv[3];
  if (strcmp(argv[1], "produce") == 0) return printf("%f\n", produce(number)) < 0;
  if (strcmp(argv[1], "consume") == 0) return printf("%f\n", consume(number)) < 0;
  if (strcmp(argv[1], "latency") == 0) return printf("%f\n", latency(number)) < 0;
  fail("the mode must be produce, consume or latency");
}
