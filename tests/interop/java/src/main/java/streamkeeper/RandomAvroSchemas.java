package streamkeeper;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.util.RawValue;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.function.Consumer;

/** Generates Avro schemas as JSON, and mutations of them. Some of the results are invalid. */
final class RandomAvroSchemas {
    private static final JsonNodeFactory JSON = JsonNodeFactory.instance;
    private static final List<String> PRIMITIVES =
            List.of("null", "boolean", "int", "long", "float", "double", "bytes", "string");
    private static final List<String> NAMESPACES = List.of("shop", "shop.v2", "com.größe", "");
    private static final List<String> FIELDS = List.of("id", "a", "b", "c", "_d", "string", "größe", "type", "e1");
    private static final List<String> SYMBOLS = List.of("A", "B", "C", "D", "e_1");
    private static final List<String> BAD_NAMES = List.of("", "1st", "a-b", "a b", "int", "a..b", "x.", "😀");
    private static final List<String> TEXTS = List.of(
            "", "text", "\"q\" \\ /", "\b\t\n\f\r\0\037\177", "é€😀\u2028", "// a", "/* b */", "\u00ff\u0080");
    /** Numbers that all Java versions print alike. */
    private static final List<String> INTEGERS = List.of("0", "-0", "7", "-2147483648", "2147483647");
    private static final List<String> NUMBERS = List.of(
            "1", "-0.0", "1.50", "1e3", "1E+7", "9999999.0", "0.001", "1e-4", "-12.5e-9", "123456789.125", "4.9e-324",
            "1.7976931348623157e308", "0.1000000000000000055511", "9223372036854775807");
    private static final List<String> ATTRIBUTES = List.of(
            "type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size", "default",
            "order");
    private static final List<String> PROPERTIES = List.of("z", "connect.name", "a", "avro.java.string", "é\n");

    /** A named type that later types can refer to. */
    private record Defined(String namespace, String name) {}

    /** The position of a type in a schema. */
    private record Position(JsonNode type, String namespace, Consumer<JsonNode> replace) {}

    private final Random random;
    private final List<Defined> defined = new ArrayList<>();

    RandomAvroSchemas(Random random) {
        this.random = random;
    }

    JsonNode schema() {
        defined.clear();
        return oneIn(4) ? type(3, "") : record(3, "");
    }

    /** Changes a copy of the schema that was generated last. */
    JsonNode mutated(JsonNode schema) {
        ArrayNode root = JSON.arrayNode().add(schema.<JsonNode>deepCopy());
        for (int count = 1 + random.nextInt(3); count > 0; count--) {
            List<Position> positions = new ArrayList<>();
            collect(new Position(root.get(0), "", type -> root.set(0, type)), positions);
            List<Position> named = positions.stream().filter(position -> position.type.has("name")).toList();
            if (named.isEmpty() || oneIn(3)) {
                mutateType(pick(positions));
            } else {
                mutateNamed(pick(named));
            }
        }
        return root.get(0);
    }

    /** Serializes a schema, sometimes with whitespace and comments. */
    String text(JsonNode schema) {
        if (!oneIn(8)) {
            return schema.toString();
        }
        return "/* \" */ " + schema.toPrettyString().replace("\n", pick(List.of("\r\n", " // \"]\n", "/**/\t"))) + "\n";
    }

    private JsonNode type(int depth, String namespace) {
        return switch (random.nextInt(depth > 0 ? 14 : 7)) {
            case 0 -> annotated(logicalType());
            case 1 -> defined.isEmpty() ? primitive() : reference(namespace);
            case 2 -> enumeration(namespace);
            case 3 -> annotated(named("fixed", namespace).put("size", random.nextInt(4)));
            case 7 -> annotated(object("array").set("items", type(depth - 1, namespace)));
            case 8 -> annotated(object("map").set("values", type(depth - 1, namespace)));
            case 9, 10, 11 -> union(depth, namespace);
            case 12, 13 -> record(depth, namespace);
            default -> primitive();
        };
    }

    private JsonNode primitive() {
        return oneIn(5) ? annotated(object(pick(PRIMITIVES))) : JSON.textNode(pick(PRIMITIVES));
    }

    private ObjectNode logicalType() {
        return switch (random.nextInt(4)) {
            case 0 -> object("bytes").put("logicalType", "decimal").put("precision", 7).put("scale", random.nextInt(9));
            case 1 -> object("int").put("logicalType", pick(List.of("date", "time-millis", "unknown")));
            case 2 -> object("long").put("logicalType", pick(List.of("timestamp-millis", "local-timestamp-nanos")));
            default -> object("string").put("logicalType", "uuid");
        };
    }

    private JsonNode reference(String namespace) {
        Defined type = pick(defined);
        boolean isSimple = type.namespace.isEmpty() || (type.namespace.equals(namespace) && oneIn(2));
        return JSON.textNode(isSimple ? type.name : type.namespace + "." + type.name);
    }

    private JsonNode union(int depth, String namespace) {
        ArrayNode union = JSON.arrayNode();
        Set<String> seen = new HashSet<>();
        for (int count = oneIn(30) ? 0 : 1 + random.nextInt(4); count > 0; count--) {
            int known = defined.size();
            JsonNode branch = oneIn(4) ? JSON.textNode("null") : type(depth - 1, namespace);
            String kind = (branch.isObject() ? branch.get(branch.has("name") ? "name" : "type") : branch).asText();
            if ((!branch.isArray() && seen.add(kind)) || oneIn(50)) {
                union.add(branch);
            } else {
                defined.subList(known, defined.size()).clear();
            }
        }
        return union;
    }

    private JsonNode enumeration(String namespace) {
        ObjectNode type = named("enum", namespace);
        List<String> symbols = some(SYMBOLS, 1 + random.nextInt(4));
        symbols.forEach(type.putArray("symbols")::add);
        return annotated(oneIn(4) ? type.put("default", pick(symbols)) : type);
    }

    private JsonNode record(int depth, String outerNamespace) {
        ObjectNode type = named(oneIn(15) ? "error" : "record", outerNamespace);
        String namespace = namespaceOf(type, outerNamespace);
        ArrayNode fields = type.putArray("fields");
        some(FIELDS, random.nextInt(6)).forEach(name -> fields.add(field(name, depth - 1, namespace)));
        return annotated(type);
    }

    private JsonNode field(String name, int depth, String namespace) {
        ObjectNode field = JSON.objectNode().put("name", name).set("type", type(depth, namespace));
        JsonNode value = oneIn(2) ? valueOf(field.get("type")) : null;
        if (value != null) {
            boolean isFloat = field.get("type").asText().matches("float|double") && oneIn(4);
            field.set("default", isFloat ? JSON.textNode(pick(List.of("NaN", "-Infinity", " 1e2f", "2"))) : value);
        }
        if (oneIn(10)) {
            field.put("order", pick(List.of("ascending", "descending", "ignore", "IGNORE")));
        }
        if (oneIn(10)) {
            field.putArray("aliases").add(oneIn(10) ? pick(FIELDS) : "old").add("b-" + name).add("old");
        }
        return annotated(field);
    }

    private ObjectNode named(String keyword, String outerNamespace) {
        boolean isReused = !defined.isEmpty() && oneIn(25);
        String name = isReused ? pick(defined).name : oneIn(50) ? "map" : "T" + defined.size();
        ObjectNode type = object(keyword).put("name", name);
        if (isReused || oneIn(2)) {
            type.put("namespace", pick(NAMESPACES));
        }
        if (oneIn(6)) {
            type.put("name", pick(NAMESPACES) + "." + name);
        }
        if (oneIn(8)) {
            type.putArray("aliases").add("Old").add(pick(NAMESPACES) + ".Older").add("Old");
        }
        defined.add(new Defined(namespaceOf(type, outerNamespace), name));
        return type;
    }

    private static String namespaceOf(JsonNode type, String outerNamespace) {
        String name = type.path("name").asText();
        return name.contains(".")
                ? name.substring(0, name.lastIndexOf('.'))
                : type.path("namespace").asText(outerNamespace);
    }

    /** Adds docs and properties, and shuffles the attributes. */
    private ObjectNode annotated(ObjectNode node) {
        if (oneIn(5)) {
            node.put("doc", pick(TEXTS));
        }
        some(PROPERTIES, oneIn(5) ? 1 + random.nextInt(3) : 0).forEach(key -> node.set(key, anyValue(2)));
        List<Map.Entry<String, JsonNode>> members = new ArrayList<>(node.properties());
        Collections.shuffle(members, random);
        ObjectNode shuffled = JSON.objectNode();
        members.forEach(member -> shuffled.set(member.getKey(), member.getValue()));
        return shuffled;
    }

    private JsonNode anyValue(int depth) {
        return switch (random.nextInt(depth > 0 ? 7 : 5)) {
            case 0 -> JSON.nullNode();
            case 1 -> JSON.booleanNode(oneIn(2));
            case 2 -> number(NUMBERS);
            case 3 -> number(INTEGERS);
            case 4 -> JSON.textNode(pick(TEXTS));
            case 5 -> JSON.arrayNode().add(anyValue(depth - 1)).add(anyValue(depth - 1));
            default -> JSON.objectNode().<ObjectNode>set("y", anyValue(depth - 1)).set(pick(TEXTS), anyValue(0));
        };
    }

    /** A default for a type, or null if the type is a reference. */
    private JsonNode valueOf(JsonNode type) {
        if (type.isArray()) {
            return type.isEmpty() ? null : valueOf(type.get(oneIn(4) ? random.nextInt(type.size()) : 0));
        }
        return switch ((type.isObject() ? type.path("type") : type).asText()) {
            case "null" -> JSON.nullNode();
            case "boolean" -> JSON.booleanNode(oneIn(2));
            case "int", "long" -> number(INTEGERS);
            case "float", "double" -> number(NUMBERS);
            case "bytes", "string", "fixed" -> JSON.textNode(pick(TEXTS));
            case "enum" -> type.path("symbols").get(0);
            case "array" -> {
                JsonNode item = valueOf(type.path("items"));
                yield item == null ? JSON.arrayNode() : JSON.arrayNode().add(item);
            }
            case "map" -> {
                JsonNode value = valueOf(type.path("values"));
                yield value == null ? JSON.objectNode() : JSON.objectNode().set(pick(TEXTS), value);
            }
            case "record", "error" -> recordValue(type);
            default -> null;
        };
    }

    private JsonNode recordValue(JsonNode type) {
        ObjectNode record = JSON.objectNode();
        for (JsonNode field : type.path("fields")) {
            JsonNode value = valueOf(field.path("type"));
            if (value == null) {
                return null;
            }
            if (!field.has("default") || oneIn(2)) {
                record.set(field.path("name").asText(), value);
            }
        }
        return record;
    }

    private void collect(Position position, List<Position> all) {
        all.add(position);
        JsonNode type = position.type;
        if (type instanceof ArrayNode union) {
            for (int next = 0; next < union.size(); next++) {
                int index = next;
                collect(new Position(union.get(index), position.namespace, other -> union.set(index, other)), all);
            }
        }
        for (String key : List.of("items", "values")) {
            if (type.has(key)) {
                Consumer<JsonNode> replace = other -> ((ObjectNode) type).set(key, other);
                collect(new Position(type.get(key), position.namespace, replace), all);
            }
        }
        for (JsonNode member : type.path("fields")) {
            if (member instanceof ObjectNode field && field.has("type")) {
                Consumer<JsonNode> replace = other -> {
                    field.set("type", other);
                    field.remove(oneIn(10) ? "doc" : "default");
                };
                collect(new Position(field.get("type"), namespaceOf(type, position.namespace), replace), all);
            }
        }
    }

    private void mutateType(Position position) {
        JsonNode type = position.type;
        if (type instanceof ArrayNode union && !union.isEmpty()) {
            JsonNode removed = union.remove(random.nextInt(union.size()));
            switch (random.nextInt(4)) {
                case 0 -> union.add(removed);
                case 1 -> union.add(removed).add(type(0, position.namespace));
                case 2 -> position.replace.accept(removed);
                default -> { }
            }
            return;
        }
        position.replace.accept(switch (random.nextInt(4)) {
            case 0 -> JSON.arrayNode().add("null").add(type);
            case 1 -> type(1, position.namespace);
            default -> JSON.textNode(switch (type.asText()) {
                case "int", "long", "float", "double" -> pick(PRIMITIVES.subList(2, 6));
                case "bytes", "string" -> pick(PRIMITIVES.subList(6, 8));
                default -> pick(PRIMITIVES);
            });
        });
    }

    private void mutateNamed(Position position) {
        ObjectNode type = (ObjectNode) position.type;
        if (oneIn(12)) {
            corrupt(type.path("fields").get(0) instanceof ObjectNode field && oneIn(2) ? field : type);
        } else if (oneIn(6)) {
            rename(type, oneIn(3) ? pick(NAMESPACES) + "." + type.get("name").asText() : "Renamed" + random.nextInt(9));
        } else if (type.get("fields") instanceof ArrayNode fields) {
            mutateFields(fields, namespaceOf(type, position.namespace));
        } else if (type.get("symbols") instanceof ArrayNode symbols) {
            switch (random.nextInt(3)) {
                case 0 -> symbols.add("N" + random.nextInt(9));
                case 1 -> symbols.remove(0);
                default -> type.set("default", symbols.get(0));
            }
        } else {
            type.put("size", random.nextInt(4));
        }
    }

    private void mutateFields(ArrayNode fields, String namespace) {
        int index = random.nextInt(fields.size() + 1);
        if (!(fields.get(index) instanceof ObjectNode field) || oneIn(4)) {
            fields.insert(index, field("n" + random.nextInt(30), 1, namespace));
            return;
        }
        switch (random.nextInt(6)) {
            case 0 -> fields.remove(index);
            // Moving a field can put a use of a type before its definition.
            case 1 -> fields.insert(0, fields.remove(index));
            case 2 -> field.remove("default");
            // A copy defines its named types a second time.
            case 3 -> fields.add(field.deepCopy().put("name", "copy" + random.nextInt(30)));
            default -> rename(field, "r" + random.nextInt(30));
        }
    }

    private void rename(ObjectNode node, String name) {
        if (oneIn(2)) {
            node.putArray("aliases").add(node.path("name").asText());
        }
        node.put("name", name);
    }

    private void corrupt(ObjectNode node) {
        switch (random.nextInt(4)) {
            case 0 -> node.remove(pick(ATTRIBUTES));
            case 1 -> node.put(pick(List.of("name", "namespace")), pick(BAD_NAMES));
            case 2 -> node.putArray(pick(List.of("aliases", "symbols"))).add(pick(BAD_NAMES));
            default -> node.set(pick(ATTRIBUTES), anyValue(1));
        }
    }

    private static ObjectNode object(String keyword) {
        return JSON.objectNode().put("type", keyword);
    }

    private JsonNode number(List<String> spellings) {
        return JSON.rawValueNode(new RawValue(pick(spellings)));
    }

    private boolean oneIn(int count) {
        return random.nextInt(count) == 0;
    }

    private <T> T pick(List<T> options) {
        return options.get(random.nextInt(options.size()));
    }

    private List<String> some(List<String> options, int count) {
        List<String> shuffled = new ArrayList<>(options);
        Collections.shuffle(shuffled, random);
        return shuffled.subList(0, count);
    }
}
