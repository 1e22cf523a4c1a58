package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func runFranzGo(bootstrap string) error {
	ctx := context.Background()
	client, err := kgo.NewClient(
		kgo.SeedBrokers(bootstrap),
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(input),
		kgo.DisableAutoCommit(),
	)
	if err != nil {
		return err
	}
	for {
		// The timeout lets an idle application repeat a failed commit.
		poll, cancel := context.WithTimeout(ctx, time.Second)
		fetches := client.PollFetches(poll)
		cancel()
		for _, failure := range fetches.Errors() {
			var lostSession *kgo.ErrGroupSession
			if errors.As(failure.Err, &lostSession) {
				log.Print("the client rejoins by itself: ", failure.Err)
			} else if !errors.Is(failure.Err, context.DeadlineExceeded) {
				return fmt.Errorf("fetch: %w", failure.Err)
			}
		}
		for _, record := range fetches.Records() {
			result := &kgo.Record{Topic: output, Value: bytes.ToUpper(record.Value)}
			if err := client.ProduceSync(ctx, result).FirstErr(); err != nil {
				return fmt.Errorf("produce: %w", err)
			}
		}
		// After a failed commit, either a later commit covers the records or they are delivered again.
		if err := client.CommitUncommittedOffsets(ctx); err != nil {
			log.Print("commit: ", err)
		}
	}
}
