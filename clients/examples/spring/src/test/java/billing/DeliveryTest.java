package billing;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import streamkeeper.Streamkeeper;
import streamkeeper.TopicRecord;
import streamkeeper.spring.EmbeddedKafka;

/** Checks at-least-once delivery, so it also passes under {@code streamkeeper chaos}. */
@SpringBootTest
@EmbeddedKafka(partitions = 1, topics = {"orders", "bills"})
class DeliveryTest {
    @Autowired
    Streamkeeper kafka;

    @Test
    void eachOrderIsBilled() {
        for (String order : new String[] {"a book", "a lamp", "a pen"}) {
            kafka.produce("orders", order);
            waitForBill("Bill for " + order);
        }
        kafka.waitForGroup("billing", "caught-up");
        assertThat(kafka.records("bills"))
                .extracting(TopicRecord::text)
                .containsOnly("Bill for a book", "Bill for a lamp", "Bill for a pen");
    }

    /** A duplicate of an earlier bill may arrive first. */
    private void waitForBill(String bill) {
        int count = 0;
        do {
            kafka.waitForRecords("bills", ++count);
        } while (!kafka.records("bills").get(count - 1).text().equals(bill));
    }
}
