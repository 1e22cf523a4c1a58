package streamkeeper;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.InputStream;
import java.net.HttpURLConnection;
import java.net.URI;
import java.util.Map;
import java.util.Random;
import java.util.TreeMap;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;
import org.apache.avro.SchemaNormalization;

/**
 * Compares a schema registry with Java's Avro library on random pairs of schemas: which schemas are valid, how they are
 * printed, and which pairs are compatible.
 *
 * <p>Arguments: the registry's URL, a seed and the number of pairs. The compatibility level must be BACKWARD.
 * Prints each difference to stderr, and a JSON object that counts the outcomes to stdout.
 */
public final class AvroPairs {
    private static final ObjectMapper MAPPER = new ObjectMapper();

    private record Response(int status, JsonNode body) {}

    private final String url;
    private final Map<String, Integer> outcomes = new TreeMap<>();

    private AvroPairs(String url) {
        this.url = url;
    }

    public static void main(String[] args) throws IOException {
        // Avro warns of each invalid logical type.
        System.setProperty("org.slf4j.simpleLogger.log.org.apache.avro", "error");
        AvroPairs comparison = new AvroPairs(args[0]);
        Random random = new Random(Long.parseLong(args[1]));
        RandomAvroSchemas schemas = new RandomAvroSchemas(random);
        int pairs = Integer.parseInt(args[2]);
        // Attempts with an invalid schema do not count as pairs.
        for (int attempt = 0; comparison.outcomes.getOrDefault("pairs", 0) < pairs; attempt++) {
            if (comparison.outcomes.getOrDefault("differences", 0) >= 20) {
                break;
            }
            JsonNode original = schemas.schema();
            String[] texts = {schemas.text(original), schemas.text(schemas.mutated(original))};
            int writer = random.nextInt(2);
            comparison.comparePair("avro-" + args[1] + "-" + attempt, texts[writer], texts[1 - writer]);
        }
        System.out.println(MAPPER.writeValueAsString(comparison.outcomes));
    }

    private void comparePair(String subject, String writerText, String readerText) throws IOException {
        Schema writer = register(subject, writerText);
        Schema reader = register(subject + "-reader", readerText);
        if (writer == null || reader == null) {
            return;
        }
        boolean isCompatible = isCompatible(reader, writer);
        count("pairs");
        count(isCompatible ? "compatible" : "incompatible");
        Response response = request("/compatibility/subjects/" + subject + "/versions/1", readerText);
        String verdict = response.body.path("is_compatible").asText();
        compare("reader " + readerText + "\nwriter " + writerText, String.valueOf(isCompatible), verdict, response);
    }

    private boolean isCompatible(Schema reader, Schema writer) {
        try {
            var result = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getResult();
            result.getIncompatibilities().forEach(fault -> count(fault.getType().name()));
            return result.getCompatibility() == SchemaCompatibility.SchemaCompatibilityType.COMPATIBLE;
        } catch (AvroRuntimeException error) {
            // A field's name and aliases match several fields of the writer.
            count("AMBIGUOUS_FIELD_ALIAS");
            return false;
        }
    }

    /** Returns the schema if both Java and the registry accept it. */
    private Schema register(String subject, String text) throws IOException {
        Response response = request("/subjects/" + subject + "/versions", text);
        Schema schema;
        try {
            schema = new Schema.Parser().parse(text);
        } catch (RuntimeException error) {
            if (response.status == 200 && isKnownJavaLimitation(error)) {
                count("rejected only by Java, as documented");
            } else {
                count("invalid");
                compare(text + "\n" + error, "42201", response.body.path("error_code").asText(), response);
            }
            return null;
        }
        if (!canReadItsOwnOutput(schema)) {
            count("misprinted by Java, as documented");
            return null;
        }
        if (response.status == 200) {
            response = request("/subjects/" + subject + "/versions/1", null);
        }
        return compare(text, schema.toString(), response.body.path("schema").asText(), response) ? schema : null;
    }

    /** Fails if a type without a namespace has the same name as one with a namespace, and Java confuses the two. */
    private static boolean canReadItsOwnOutput(Schema schema) {
        try {
            Schema reparsed = new Schema.Parser().setValidateDefaults(false).parse(schema.toString());
            return SchemaNormalization.toParsingForm(reparsed).equals(SchemaNormalization.toParsingForm(schema));
        } catch (AvroRuntimeException error) {
            return false;
        }
    }

    /** Java checks a default before it has resolved forward and recursive references, and so rejects valid ones. */
    private static boolean isKnownJavaLimitation(RuntimeException error) {
        String message = String.valueOf(error.getMessage());
        return message.matches("(?s)Schema fields not set yet|Invalid default.*UnresolvedSchema.*");
    }

    private boolean compare(String input, String expected, String found, Response response) {
        if (!expected.equals(found)) {
            count("differences");
            System.err.printf("%s%nexpected %s%nfound    %s%n%s%n%n", input, expected, found, response);
        }
        return expected.equals(found);
    }

    private void count(String outcome) {
        outcomes.merge(outcome, 1, Integer::sum);
    }

    /** Posts a schema, or sends a GET if there is none. Reading the whole response keeps the connection alive. */
    private Response request(String path, String schema) throws IOException {
        HttpURLConnection connection = (HttpURLConnection) URI.create(url + path).toURL().openConnection();
        connection.setReadTimeout(120_000);
        if (schema != null) {
            connection.setRequestProperty("Content-Type", "application/vnd.schemaregistry.v1+json");
            connection.setDoOutput(true);
            connection.getOutputStream().write(MAPPER.writeValueAsBytes(Map.of("schema", schema)));
        }
        int status = connection.getResponseCode();
        try (InputStream body = status < 400 ? connection.getInputStream() : connection.getErrorStream()) {
            return new Response(status, MAPPER.readTree(body.readAllBytes()));
        }
    }
}
