package streamkeeper;

import java.nio.charset.StandardCharsets;
import java.util.AbstractMap.SimpleImmutableEntry;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * A record to produce, such as {@code TopicRecord.of("a book").key("ann")}, or one that was read. Strings are encoded
 * as UTF-8. With a schema registry, {@link #json(String)} and {@link #json()} encode and decode by the topic's schema.
 */
public final class TopicRecord {
    /** The record as the broker's JSON, without the offset and the structured data. */
    private final Map<String, Object> fields;

    private final Long offset;
    /** The JSON text and options that the broker encodes, in place of the key's or the value's bytes. */
    private Map<String, Object> keyToEncode;

    private Map<String, Object> valueToEncode;
    /** What the broker decoded, or why it could not. */
    private Map<String, Object> decodedKey;

    private final Map<String, Object> decodedValue;
    private boolean hasTextKey;

    TopicRecord(Object json) {
        fields = new HashMap<>(Json.object(json));
        offset = (Long) fields.remove("offset");
        decodedKey = Json.object(fields.remove("key_data"));
        decodedValue = Json.object(fields.remove("value_data"));
        fields.putIfAbsent("headers", List.of());
    }

    /**
     * Creates a record with a text value.
     *
     * @param value the value
     * @return the record
     */
    public static TopicRecord of(String value) {
        return of(bytes(value));
    }

    /**
     * Creates a record with a binary value.
     *
     * @param value the value
     * @return the record
     */
    public static TopicRecord of(byte[] value) {
        return new TopicRecord(Map.of()).with("value", encode(value));
    }

    /**
     * Creates a record whose value the broker encodes with the latest schema of the subject {@code TOPIC-value}.
     * Without a schema registry, the value is the JSON text.
     *
     * @param value JSON text, or null for a tombstone
     * @return the record
     */
    public static TopicRecord json(String value) {
        TopicRecord record = new TopicRecord(Map.of());
        record.valueToEncode = toEncode(value);
        return record;
    }

    /**
     * Creates a record with a null value.
     *
     * @param key the key
     * @return the record
     */
    public static TopicRecord tombstone(String key) {
        return new TopicRecord(Map.of()).key(key);
    }

    /**
     * Sets a text key.
     *
     * @param key the key
     * @return this record
     */
    public TopicRecord key(String key) {
        key(bytes(key));
        hasTextKey = key != null;
        return this;
    }

    /**
     * Sets a binary key.
     *
     * @param key the key
     * @return this record
     */
    public TopicRecord key(byte[] key) {
        keyToEncode = null;
        decodedKey = null;
        hasTextKey = false;
        return with("key", encode(key));
    }

    /**
     * Sets a key that the broker encodes with the latest schema of the subject {@code TOPIC-key}.
     *
     * @param key JSON text
     * @return this record
     */
    public TopicRecord keyJson(String key) {
        key((byte[]) null);
        keyToEncode = toEncode(key);
        return this;
    }

    /**
     * Encodes the JSON value with another subject than {@code TOPIC-value}.
     *
     * @param subject the subject
     * @return this record
     */
    public TopicRecord subject(String subject) {
        return withEncoding("subject", subject);
    }

    /**
     * Encodes the JSON value with a certain schema, such as an older version.
     *
     * @param id the result of {@link Streamkeeper#registerSchema}
     * @return this record
     */
    public TopicRecord schemaId(int id) {
        return withEncoding("id", id);
    }

    /**
     * Encodes the JSON value as another Protobuf message than the schema's first.
     *
     * @param name the message's name, such as {@code shop.Order}
     * @return this record
     */
    public TopicRecord message(String name) {
        return withEncoding("message", name);
    }

    /**
     * Adds a header with a text value.
     *
     * @param name the header's name
     * @param value the header's value
     * @return this record
     */
    public TopicRecord header(String name, String value) {
        return header(name, bytes(value));
    }

    /**
     * Adds a header with a binary or null value.
     *
     * @param name the header's name
     * @param value the header's value
     * @return this record
     */
    public TopicRecord header(String name, byte[] value) {
        Map<String, Object> header = new HashMap<>(Map.of("key", name));
        header.put("value", encode(value));
        List<Object> headers = new ArrayList<>((List<?>) fields.get("headers"));
        headers.add(header);
        return with("headers", headers);
    }

    /**
     * Sets the partition. By default, a key selects the same partition as in the Java client, and a record without a
     * key goes to partition 0.
     *
     * @param partition the partition number
     * @return this record
     */
    public TopicRecord partition(int partition) {
        return with("partition", (long) partition);
    }

    /**
     * Sets the timestamp. The default is the broker's time.
     *
     * @param timestampMs milliseconds since 1970
     * @return this record
     */
    public TopicRecord timestampMs(long timestampMs) {
        return with("timestamp_ms", timestampMs);
    }

    /**
     * Returns the key.
     *
     * @return the key, or null
     */
    public byte[] key() {
        return decode(fields.get("key"));
    }

    /**
     * Returns the key as text.
     *
     * @return the key, or null
     */
    public String keyText() {
        return text(key());
    }

    /**
     * Returns the value.
     *
     * @return the value, or null for a tombstone
     */
    public byte[] value() {
        return decode(fields.get("value"));
    }

    /**
     * Returns the value as text.
     *
     * @return the value, or null for a tombstone
     */
    public String text() {
        return text(value());
    }

    /**
     * Returns the value, decoded with its schema. A value on a topic without a schema is returned as text.
     *
     * @return JSON text, or null for a tombstone
     * @throws IllegalStateException if the value cannot be decoded
     */
    public String json() {
        Map<String, Object> data = valueToEncode == null ? decodedValue : valueToEncode;
        return data == null ? text() : jsonOf("value", data);
    }

    /**
     * Returns the key, decoded with its schema. A key without a schema is returned as a JSON string.
     *
     * @return JSON text, or null
     * @throws IllegalStateException if the key cannot be decoded
     */
    public String keyJson() {
        Map<String, Object> data = keyToEncode == null ? decodedKey : keyToEncode;
        if (data != null) {
            return jsonOf("key", data);
        }
        return key() == null ? null : Json.write(keyText());
    }

    /**
     * Returns the headers in order.
     *
     * @return pairs of name and value, where a value may be null
     */
    public List<Map.Entry<String, byte[]>> headers() {
        return Json.list(fields.get("headers"), item -> {
            Map<String, Object> header = Json.object(item);
            return new SimpleImmutableEntry<>((String) header.get("key"), decode(header.get("value")));
        });
    }

    /**
     * Returns the partition.
     *
     * @return the partition number, or null if it is not set
     */
    public Integer partition() {
        Long partition = (Long) fields.get("partition");
        return partition == null ? null : partition.intValue();
    }

    /**
     * Returns the timestamp.
     *
     * @return milliseconds since 1970, or null if it is not set
     */
    public Long timestampMs() {
        return (Long) fields.get("timestamp_ms");
    }

    /**
     * Returns the offset.
     *
     * @return the offset, or null if the record was not read from a topic
     */
    public Long offset() {
        return offset;
    }

    @Override
    public String toString() {
        return keyText() + "=" + (valueToEncode == null ? text() : json());
    }

    /** Returns the record as the broker's JSON. */
    Map<String, Object> toRequest() {
        Map<String, Object> request = new HashMap<>(fields);
        if (keyToEncode != null) {
            request.put("key_data", keyToEncode);
        }
        if (valueToEncode != null) {
            request.put("value_data", valueToEncode);
            if (hasTextKey) {
                // The broker encodes a string if the key has a subject, and leaves it as text otherwise.
                request.remove("key");
                request.put("key_data", toEncode(keyJson()));
            }
        }
        return request;
    }

    private TopicRecord withEncoding(String option, Object value) {
        if (valueToEncode == null) {
            throw new IllegalStateException("only a value from TopicRecord.json(text) has a schema");
        }
        valueToEncode.put(option, value);
        return this;
    }

    private static Map<String, Object> toEncode(String json) {
        return json == null ? null : new HashMap<>(Map.of("json", json));
    }

    private String jsonOf(String part, Map<String, Object> data) {
        if (data.get("error") != null) {
            throw new IllegalStateException(String.format(
                    "cannot decode the %s at offset %d of partition %d: %s",
                    part, offset, partition(), data.get("error")));
        }
        return (String) data.get("json");
    }

    private TopicRecord with(String field, Object value) {
        fields.put(field, value);
        return this;
    }

    private static byte[] bytes(String text) {
        return text == null ? null : text.getBytes(StandardCharsets.UTF_8);
    }

    private static String text(byte[] bytes) {
        return bytes == null ? null : new String(bytes, StandardCharsets.UTF_8);
    }

    private static String encode(byte[] bytes) {
        return bytes == null ? null : Base64.getEncoder().encodeToString(bytes);
    }

    private static byte[] decode(Object text) {
        return text == null ? null : Base64.getDecoder().decode((String) text);
    }
}
