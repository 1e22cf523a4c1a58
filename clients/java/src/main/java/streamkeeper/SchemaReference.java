package streamkeeper;

import java.util.Map;

/** A registered schema that another schema imports. */
public final class SchemaReference {
    final Map<String, Object> fields;

    /**
     * Creates the reference.
     *
     * @param name the name that the importing schema uses: an Avro type, a Protobuf file or a JSON Schema URL
     * @param subject the subject of the imported schema
     * @param version its version
     */
    public SchemaReference(String name, String subject, int version) {
        fields = Map.of("name", name, "subject", subject, "version", version);
    }
}
