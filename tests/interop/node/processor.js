// An at-least-once application for the chaos tests: `processor.js BOOTSTRAP`.
//
// It writes the records of "input" to "output" in upper case, and exits if KafkaJS stops the consumer.

const { Kafka, Partitioners } = require("kafkajs");

async function main() {
  const kafka = new Kafka({ brokers: [process.argv[2]] });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  const consumer = kafka.consumer({ groupId: "processor" });
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    if (!payload.restart) process.exit(1);
  });

  await producer.connect();
  await consumer.connect();
  await consumer.subscribe({ topic: "input", fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ message }) => {
      await producer.send({ topic: "output", messages: [{ value: message.value.toString().toUpperCase() }] });
    },
  });
}

main();
