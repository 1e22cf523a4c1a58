package streamkeeper;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;

/** Records that the broker encodes and decodes by their schemas. */
class SchemasTest {
    private static final String ORDER = """
            {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}""";

    @RegisterExtension
    static final StreamkeeperExtension kafka = new StreamkeeperExtension("orders").schemaRegistry();

    private static void assertFails(String expected, Executable action) {
        String message = assertThrows(IllegalStateException.class, action).getMessage();
        assertTrue(message.contains(expected), message);
    }

    @Test
    void jsonIsEncodedByTheTopicsSubject() {
        byte id = (byte) kafka.registerSchema("orders-value", ORDER);
        kafka.produce("orders", TopicRecord.json("{\"id\": 3}").key("ann"), TopicRecord.json(null).key("ann"));
        List<TopicRecord> records = kafka.records("orders");
        assertArrayEquals(new byte[] {0, 0, 0, 0, id, 6}, records.get(0).value());
        assertEquals("{\"id\":3}", records.get(0).json());
        assertEquals("ann", records.get(0).keyText());
        assertEquals("\"ann\"", records.get(0).keyJson());
        assertNull(records.get(1).json());

        kafka.produce("copies", records.get(0));
        assertArrayEquals(records.get(0).value(), kafka.records("copies").get(0).value());
    }

    @Test
    void keysHaveTheirOwnSubject() {
        kafka.registerSchema("orders-value", ORDER);
        byte id = (byte) kafka.registerSchema("orders-key", "\"string\"");
        kafka.produce("orders", TopicRecord.json("{\"id\": 1}").key("a"), TopicRecord.json(null).keyJson("\"a\""));
        List<TopicRecord> records = kafka.records("orders");
        assertArrayEquals(new byte[] {0, 0, 0, 0, id, 2, 'a'}, records.get(0).key());
        assertArrayEquals(records.get(0).key(), records.get(1).key());
        assertEquals("\"a\"", records.get(1).keyJson());
    }

    @Test
    void recordSelectsItsSchemaAndMessage() {
        String money = "syntax = \"proto3\"; message Money { int32 cents = 1; }";
        String shop = "syntax = \"proto3\"; import \"money.proto\"; message A {} message Refund { Money sum = 1; }";
        kafka.registerSchema("money", "PROTOBUF", money);
        kafka.registerSchema("shop/events", "PROTOBUF", shop, new SchemaReference("money.proto", "money", 1));
        int order = kafka.registerSchema("order", ORDER);
        kafka.produce(
                "orders",
                TopicRecord.json("{\"sum\": {\"cents\": 5}}").subject("shop/events").message("Refund"),
                TopicRecord.json("{\"id\": 9007199254740993}").schemaId(order));
        assertEquals(
                List.of("{\"sum\":{\"cents\":5}}", "{\"id\":9007199254740993}"),
                kafka.records("orders").stream().map(TopicRecord::json).toList());
    }

    @Test
    void dataThatDoesNotFitIsReported() {
        kafka.registerSchema("orders-value", ORDER);
        assertFails("id", () -> kafka.produce("orders", TopicRecord.json("{\"id\": \"x\"}")));
        assertFails("TopicRecord.json", () -> TopicRecord.of("text").subject("orders-value"));
        kafka.produce("orders", "poison");
        TopicRecord poison = kafka.records("orders").get(0);
        assertEquals("poison", poison.text());
        assertFails("cannot decode the value at offset 0 of partition 0", poison::json);
    }

    @Test
    void attachedFixtureDecodes() {
        kafka.registerSchema("orders-value", ORDER);
        kafka.produce("orders", TopicRecord.json("{\"id\": 1}"));
        try (Streamkeeper attached = new Streamkeeper().url(kafka.http()).start()) {
            assertEquals("{\"id\":1}", attached.records("orders").get(0).json());
        }
    }

    @Test
    void withoutARegistryJsonIsText() {
        try (Streamkeeper plain = new Streamkeeper().start()) {
            plain.produce("orders", TopicRecord.json("{\"id\":1}").key("ann"));
            assertEquals("[ann={\"id\":1}]", plain.records("orders").toString());
            assertEquals("{\"id\":1}", plain.records("orders").get(0).json());
        }
    }
}
