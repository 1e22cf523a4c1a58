package main

import (
	"bytes"
	"context"
	"fmt"
	"log"

	"github.com/segmentio/kafka-go"
)

func runKafkaGo(bootstrap string) error {
	ctx := context.Background()
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers:     []string{bootstrap},
		GroupID:     group,
		Topic:       input,
		ErrorLogger: log.Default(),
	})
	// By default, a writer waits for no acknowledgement.
	writer := &kafka.Writer{Addr: kafka.TCP(bootstrap), Topic: output, RequiredAcks: kafka.RequireAll}
	for {
		message, err := reader.FetchMessage(ctx)
		if err != nil {
			return fmt.Errorf("fetch: %w", err)
		}
		if err := writer.WriteMessages(ctx, kafka.Message{Value: bytes.ToUpper(message.Value)}); err != nil {
			return fmt.Errorf("produce: %w", err)
		}
		// After a failed commit, either a later commit covers the record or it is delivered again.
		if err := reader.CommitMessages(ctx, message); err != nil {
			log.Print("commit: ", err)
		}
	}
}
