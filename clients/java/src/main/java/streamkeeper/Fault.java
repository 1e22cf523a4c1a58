package streamkeeper;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;

/**
 * A fault to inject, such as {@code new Fault("Produce").error("NOT_LEADER_OR_FOLLOWER")}.
 *
 * <p>{@link #error}, {@link #disconnect} and {@link #lostResponse} are mutually exclusive.
 */
public final class Fault {
    final Map<String, Object> fields = new HashMap<>();

    /**
     * Creates a fault that affects the next request to an API.
     *
     * @param api the Kafka API name, such as {@code Produce}
     */
    public Fault(String api) {
        fields.put("api", api);
    }

    private Fault() {}

    /**
     * Creates a fault for all APIs of the coordinator of a {@link #group} or {@link #transactionalId}.
     *
     * @param state {@code moved} or {@code loading}
     * @return the fault
     */
    public static Fault coordinator(String state) {
        Fault fault = new Fault();
        fault.fields.put("coordinator", state);
        return fault;
    }

    /**
     * Sets how many requests the fault affects. The default is 1.
     *
     * @param count the number of requests
     * @return this fault
     */
    public Fault times(int count) {
        fields.put("times", count);
        return this;
    }

    /**
     * Limits the fault to one client.
     *
     * @param clientId the client's {@code client.id}
     * @return this fault
     */
    public Fault client(String clientId) {
        fields.put("client_id", clientId);
        return this;
    }

    /**
     * Limits the fault to one topic.
     *
     * @param name the topic name
     * @return this fault
     */
    public Fault topic(String name) {
        fields.put("topic", name);
        return this;
    }

    /**
     * Limits the fault to one partition of its {@link #topic}.
     *
     * @param number the partition number
     * @return this fault
     */
    public Fault partition(int number) {
        fields.put("partition", number);
        return this;
    }

    /**
     * Limits the fault to one group.
     *
     * @param id the group id
     * @return this fault
     */
    public Fault group(String id) {
        fields.put("group", id);
        return this;
    }

    /**
     * Limits the fault to one transactional id.
     *
     * @param id the producer's {@code transactional.id}
     * @return this fault
     */
    public Fault transactionalId(String id) {
        fields.put("transactional_id", id);
        return this;
    }

    /**
     * Processes the request, but returns the {@link #error} nevertheless.
     *
     * @return this fault
     */
    public Fault processed() {
        fields.put("processed", true);
        return this;
    }

    /**
     * Returns an error to the client without processing the request.
     *
     * @param name the Kafka error name, such as {@code NOT_LEADER_OR_FOLLOWER}
     * @return this fault
     */
    public Fault error(String name) {
        fields.put("error", name);
        return this;
    }

    /**
     * Closes the connection without processing the request.
     *
     * @return this fault
     */
    public Fault disconnect() {
        fields.put("disconnect", true);
        return this;
    }

    /**
     * Processes the request, then closes the connection without responding.
     *
     * @return this fault
     */
    public Fault lostResponse() {
        fields.put("lost_response", true);
        return this;
    }

    /**
     * Another name for {@link #lostResponse}.
     *
     * @return this fault
     * @deprecated use {@link #lostResponse}
     */
    @Deprecated
    public Fault lostAnswer() {
        return lostResponse();
    }

    /**
     * Delays the response. A delay works alone or with any other kind of fault.
     *
     * @param time the delay
     * @return this fault
     */
    public Fault delay(Duration time) {
        fields.put("delay_ms", time.toMillis());
        return this;
    }
}
