package wordcount;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Path;
import java.util.List;
import org.apache.kafka.streams.KafkaStreams;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;
import streamkeeper.StreamkeeperExtension;
import streamkeeper.TopicRecord;

class WordCountTest {
    @RegisterExtension
    static final StreamkeeperExtension kafka = new StreamkeeperExtension("lines:2", "counts:1");

    @Test
    void countsContinueAfterABrokerCrash(@TempDir Path stateDir) {
        try (var streams = new KafkaStreams(WordCount.topology(), WordCount.settings(kafka.bootstrap(), stateDir))) {
            streams.start();
            kafka.produce("lines", "Tick, tock.");
            kafka.waitForRecords("counts", 2);

            kafka.crash();

            kafka.produce("lines", TopicRecord.tombstone("no text"), TopicRecord.of("tick"));
            kafka.waitForRecords("counts", 3);
        }
        var counts = kafka.records("counts").stream().map(count -> count.keyText() + "=" + count.text());
        assertEquals(List.of("tick=1", "tick=2", "tock=1"), counts.sorted().toList());
    }
}
