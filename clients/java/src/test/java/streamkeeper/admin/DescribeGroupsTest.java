package streamkeeper.admin;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.lang.reflect.Proxy;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ConsumerGroupDescription;
import org.apache.kafka.clients.admin.DescribeConsumerGroupsResult;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.errors.GroupAuthorizationException;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.UnknownServerException;
import org.apache.kafka.common.message.JoinGroupRequestData;
import org.apache.kafka.common.message.JoinGroupRequestData.JoinGroupRequestProtocol;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.requests.JoinGroupRequest;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;
import streamkeeper.Fault;
import streamkeeper.StreamkeeperExtension;

/**
 * Tests of describeGroups. If KAFKA_BOOTSTRAP is set, the tests that take a broker also run against that address, with
 * the same expectations. It must be a single Kafka 4.4 node with the two settings of the fixture below.
 */
@Timeout(180)
class DescribeGroupsTest {
    private static final Set<AclOperation> ALL_OPERATIONS = Set.of(AclOperation.READ, AclOperation.DESCRIBE,
            AclOperation.DELETE, AclOperation.DESCRIBE_CONFIGS, AclOperation.ALTER_CONFIGS);

    @RegisterExtension
    static final StreamkeeperExtension kafka = new StreamkeeperExtension()
            .setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
            .setting("allow.everyone.if.no.acl.found", true);

    /** Keeps the names unique on a broker that is not reset. */
    private final String prefix = UUID.randomUUID() + "-";
    private final String topic = prefix + "orders";
    private final String simple = prefix + "simple";
    private final String missing = prefix + "missing";
    private String bootstrap;
    private Admin admin;
    private Node node;

    static Stream<String> brokers() {
        return Stream.concat(Stream.of("fixture"), Stream.ofNullable(System.getenv("KAFKA_BOOTSTRAP")));
    }

    /** Connects, and creates the topic and a group that has only a committed offset. */
    private void connect(String broker) throws Exception {
        bootstrap = broker.equals("fixture") ? kafka.bootstrap() : broker;
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
        node = admin.describeCluster().nodes().get().iterator().next();
        admin.createTopics(List.of(new NewTopic(topic, 1, (short) 1))).all().get();
        admin.alterConsumerGroupOffsets(simple, Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(0)))
                .all().get();
    }

    @AfterEach
    void disconnect() {
        admin.close(Duration.ZERO);
    }

    @ParameterizedTest
    @MethodSource("brokers")
    void describesGroupsOfEveryType(String broker, @TempDir Path state) throws Exception {
        connect(broker);
        var text = new StringDeserializer();
        var builder = new StreamsBuilder();
        builder.stream(topic).foreach((key, value) -> {});
        var streamsSettings = settings("application.id", "streams", "group.protocol", "streams");
        streamsSettings.put("state.dir", state.toString());
        try (var classic = new KafkaConsumer<>(
                        settings("group.id", "classic", "group.protocol", "classic"), text, text);
                var consumer = new KafkaConsumer<>(
                        settings("group.id", "consumer", "group.protocol", "consumer"), text, text);
                var share = new KafkaShareConsumer<>(settings("group.id", "share", "client.id", "share"), text, text);
                var streams = new KafkaStreams(builder.build(), new StreamsConfig(streamsSettings))) {
            classic.subscribe(List.of(topic));
            consumer.subscribe(List.of(topic));
            share.subscribe(List.of(topic));
            streams.start();
            joinAsConnectWorker(prefix + "connect");

            List<String> ids = expected(null).stream().map(GroupDescription::groupId).toList();
            awaitEquals(expected(null), () -> {
                classic.poll(Duration.ofMillis(20));
                consumer.poll(Duration.ofMillis(20));
                share.poll(Duration.ofMillis(20));
                return List.copyOf(Groups.describeGroups(admin, ids).all().get().values());
            });
            var options = new DescribeGroupsOptions().includeAuthorizedOperations(true).timeoutMs(30_000);
            var withOperations = Groups.describeGroups(admin, ids, options).all().get();
            assertEquals(expected(ALL_OPERATIONS), List.copyOf(withOperations.values()));
        }
    }

    private List<GroupDescription> expected(Set<AclOperation> allowed) {
        return List.of(
                new GroupDescription(prefix + "streams", GroupType.STREAMS, GroupState.STABLE, node, allowed),
                new GroupDescription(prefix + "classic", GroupType.CLASSIC, GroupState.STABLE, node, allowed),
                new GroupDescription(prefix + "share", GroupType.SHARE, GroupState.STABLE, node, allowed),
                new GroupDescription(prefix + "consumer", GroupType.CONSUMER, GroupState.STABLE, node, allowed),
                new GroupDescription(simple, GroupType.CLASSIC, GroupState.EMPTY, node, allowed),
                new GroupDescription(
                        prefix + "connect", GroupType.CLASSIC, GroupState.COMPLETING_REBALANCE, node, allowed));
    }

    @ParameterizedTest
    @MethodSource("brokers")
    void aMissingGroupFailsAloneAndDuplicatesCollapse(String broker) throws Exception {
        connect(broker);
        var result = Groups.describeGroups(admin, List.of(simple, missing, simple, missing));
        assertEquals(List.of(simple, missing), List.copyOf(result.describedGroups().keySet()));
        assertEquals(GroupState.EMPTY, result.describedGroups().get(simple).get().groupState());
        assertFails(GroupIdNotFoundException.class, result.describedGroups().get(missing));
        assertFails(GroupIdNotFoundException.class, result.all());
        assertEquals(Map.of(), Groups.describeGroups(admin, List.of()).all().get());
    }

    @ParameterizedTest
    @MethodSource("brokers")
    void aDeniedGroupIsNotReportedAsMissing(String broker) throws Exception {
        connect(broker);
        var groups = new ResourcePattern(ResourceType.GROUP, prefix, PatternType.PREFIXED);
        var denial = new AccessControlEntry("User:*", "*", AclOperation.ALL, AclPermissionType.DENY);
        admin.createAcls(List.of(new AclBinding(groups, denial))).all().get();
        // Kafka applies an ACL shortly after it confirms it.
        awaitEquals(true, () -> Groups.describeGroups(admin, List.of(simple)).all()
                .toCompletionStage().handle((described, error) -> error != null).toCompletableFuture().get());

        var result = Groups.describeGroups(admin, List.of(simple, missing, "other-" + missing)).describedGroups();
        assertFails(GroupAuthorizationException.class, result.get(simple));
        assertFails(GroupAuthorizationException.class, result.get(missing));
        assertFails(GroupIdNotFoundException.class, result.get("other-" + missing));
    }

    @ParameterizedTest
    @ValueSource(strings = {"ConsumerGroupDescribe", "ShareGroupDescribe", "StreamsGroupDescribe"})
    void anUnsupportedApiDoesNotAffectOtherTypes(String api) throws Exception {
        connect("fixture");
        long fault = kafka.addFault(new Fault(api).error("UNSUPPORTED_VERSION").times(100));
        var result = Groups.describeGroups(admin, List.of(simple, missing)).describedGroups();
        assertEquals(GroupType.CLASSIC, result.get(simple).get().type());
        assertFails(GroupIdNotFoundException.class, result.get(missing));
        kafka.waitForFault(fault, 1, Duration.ofSeconds(30));
    }

    @ParameterizedTest
    @ValueSource(strings = {"ConsumerGroupDescribe", "ShareGroupDescribe", "StreamsGroupDescribe"})
    void aFailedRequestIsNotReportedAsAMissingGroup(String api) throws Exception {
        connect("fixture");
        kafka.fault(new Fault(api).error("UNKNOWN_SERVER_ERROR"));
        assertFails(UnknownServerException.class, Groups.describeGroups(admin, List.of(missing)).all());
    }

    @Test
    void theDeadGroupOfAnOldBrokerIsMissing() throws Exception {
        connect("fixture");
        var dead = new ConsumerGroupDescription(missing, true, List.of(), "", GroupType.CLASSIC, GroupState.DEAD, node,
                null, Optional.empty(), Optional.empty());
        var answer = new DescribeConsumerGroupsResult(Map.of(missing, KafkaFuture.completedFuture(dead)));
        var old = (Admin) Proxy.newProxyInstance(Admin.class.getClassLoader(), new Class<?>[] {Admin.class},
                (proxy, method, arguments) ->
                        method.getName().equals("describeConsumerGroups") ? answer : method.invoke(admin, arguments));
        assertFails(GroupIdNotFoundException.class, Groups.describeGroups(old, List.of(missing)).all());
    }

    @Test
    void theCallReturnsAtOnceAndHonorsItsTimeout() throws Exception {
        connect("fixture");
        kafka.fault(new Fault("FindCoordinator").error("COORDINATOR_NOT_AVAILABLE").times(100_000));
        var all = Groups.describeGroups(admin, List.of(simple), new DescribeGroupsOptions().timeoutMs(2000)).all();
        assertFalse(all.isDone());
        assertFails(TimeoutException.class, all);
    }

    private Map<String, Object> settings(String idKey, String name, String key, String value) {
        return new HashMap<>(
                Map.of("bootstrap.servers", bootstrap, "fetch.max.wait.ms", 50, idKey, prefix + name, key, value));
    }

    /** Joins a classic group with Connect's protocol type. The member never syncs, so the rebalance stays open. */
    private void joinAsConnectWorker(String group) throws Exception {
        short version = 3; // The last version that admits a member with its first request.
        var join = new JoinGroupRequestData().setGroupId(group).setProtocolType("connect")
                .setSessionTimeoutMs(180_000).setRebalanceTimeoutMs(180_000);
        join.protocols().add(new JoinGroupRequestProtocol().setName("sessioned"));
        ByteBuffer request = new JoinGroupRequest(join, version)
                .serializeWithHeader(new RequestHeader(ApiKeys.JOIN_GROUP, version, "worker", 1));
        try (var socket = new Socket(node.host(), node.port())) {
            var output = new DataOutputStream(socket.getOutputStream());
            output.writeInt(request.remaining());
            output.write(request.array(), request.position(), request.remaining());
            new DataInputStream(socket.getInputStream()).readInt();
        }
    }

    /** Repeats a call until it returns the expected value. After a minute, its last outcome fails the test. */
    private static <T> void awaitEquals(T expected, Callable<T> call) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.MINUTES.toNanos(1);
        while (true) {
            try {
                assertEquals(expected, call.call());
                return;
            } catch (AssertionError | ExecutionException failure) {
                if (System.nanoTime() > deadline) {
                    throw failure;
                }
            }
        }
    }

    /** Waits for less than the client's default timeout of a minute. */
    private static void assertFails(Class<? extends Throwable> type, KafkaFuture<?> future) {
        var failure = assertThrows(ExecutionException.class, () -> future.get(30, TimeUnit.SECONDS));
        assertInstanceOf(type, failure.getCause());
    }
}
