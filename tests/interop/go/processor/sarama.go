package main

import (
	"bytes"
	"context"
	"fmt"
	"log"

	"github.com/IBM/sarama"
)

func runSarama(bootstrap string) error {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	// A synchronous producer requires this.
	config.Producer.Return.Successes = true
	producer, err := sarama.NewSyncProducer([]string{bootstrap}, config)
	if err != nil {
		return err
	}
	consumer, err := sarama.NewConsumerGroup([]string{bootstrap}, group, config)
	if err != nil {
		return err
	}
	// Each call is one session, which a rebalance ends.
	for {
		if err := consumer.Consume(context.Background(), []string{input}, saramaHandler{producer}); err != nil {
			return fmt.Errorf("consume: %w", err)
		}
	}
}

type saramaHandler struct {
	producer sarama.SyncProducer
}

func (saramaHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h saramaHandler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		result := &sarama.ProducerMessage{Topic: output, Value: sarama.ByteEncoder(bytes.ToUpper(message.Value))}
		if _, _, err := h.producer.SendMessage(result); err != nil {
			log.Fatal("produce: ", err)
		}
		session.MarkMessage(message, "")
	}
	return nil
}
