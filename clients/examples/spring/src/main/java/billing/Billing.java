package billing;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.messaging.handler.annotation.SendTo;

/** Writes a bill for each order. */
@SpringBootApplication
public class Billing {
    public final List<String> bills = new CopyOnWriteArrayList<>();

    public static void main(String[] arguments) {
        SpringApplication.run(Billing.class, arguments);
    }

    @KafkaListener(topics = "orders", groupId = "billing", properties = "auto.offset.reset=earliest")
    @SendTo("bills")
    String bill(String order) {
        String bill = "Bill for " + order;
        bills.add(bill);
        return bill;
    }
}
