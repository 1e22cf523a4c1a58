package streamkeeper;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.Properties;
import org.apache.flink.avro.shaded.org.apache.avro.Schema;
import org.apache.flink.avro.shaded.org.apache.avro.SchemaBuilder;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericRecord;
import org.apache.flink.avro.shaded.org.apache.avro.generic.GenericRecordBuilder;
import org.apache.flink.formats.avro.registry.confluent.ConfluentRegistryAvroDeserializationSchema;
import org.apache.flink.formats.avro.registry.confluent.ConfluentRegistryAvroSerializationSchema;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;
import org.apache.kafka.streams.state.BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers;

/**
 * A Streams application that sums Avro orders by customer: {@code AvroTotals BOOTSTRAP REGISTRY_URL STATE_DIR}. Exits
 * when stdin is closed.
 */
public final class AvroTotals {
    private static final Schema ORDER =
        SchemaBuilder.record("shop.Order").fields().requiredString("customer").requiredLong("cents").endRecord();
    private static final Schema TOTAL = SchemaBuilder.record("shop.Total").fields().requiredLong("cents").endRecord();

    private AvroTotals() {}

    public static void main(String[] args) throws IOException {
        Serde<GenericRecord> orders = serde("orders-value", ORDER, args[1]);
        Serde<GenericRecord> totals = serde("totals-value", TOTAL, args[1]);
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream("orders", Consumed.with(Serdes.String(), orders))
            .groupBy((key, order) -> order.get("customer").toString(), Grouped.with(Serdes.String(), orders))
            .aggregate(
                () -> total(0),
                (customer, order, total) -> total((long) total.get("cents") + (long) order.get("cents")),
                Materialized.with(Serdes.String(), totals))
            .toStream()
            .to("totals", Produced.with(Serdes.String(), totals));
        Properties settings = new Properties();
        settings.put("application.id", "avro-totals");
        settings.put("bootstrap.servers", args[0]);
        settings.put("state.dir", args[2]);
        settings.put("group.protocol", "streams");
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("dsl.store.suppliers.class", InMemoryDslStoreSuppliers.class);
        settings.put("statestore.cache.max.bytes", "0");
        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.start();
        System.in.readAllBytes();
        streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
    }

    private static GenericRecord total(long cents) {
        return new GenericRecordBuilder(TOTAL).set("cents", cents).build();
    }

    /** Registers {@code schema} under {@code subject}, and reads records written with any compatible schema. */
    private static Serde<GenericRecord> serde(String subject, Schema schema, String url) {
        var writer = ConfluentRegistryAvroSerializationSchema.forGeneric(subject, schema, url);
        var reader = ConfluentRegistryAvroDeserializationSchema.forGeneric(schema, url);
        return Serdes.serdeFrom((topic, record) -> writer.serialize(record), (topic, bytes) -> {
            try {
                return reader.deserialize(bytes);
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
        });
    }
}
