// Package scenarios runs typical application test scenarios, using franz-go. It is a separate module so that the streamkeeper
// package has no dependencies.
package scenarios

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"streamkeeper"
)

func connect(t *testing.T, kafka *streamkeeper.Server, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	// By default, franz-go waits five seconds before it looks up a new leader.
	fastRefresh := kgo.MetadataMinAge(50 * time.Millisecond)
	client, err := kgo.NewClient(append(options, fastRefresh, kgo.SeedBrokers(kafka.Bootstrap))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func produce(t *testing.T, kafka *streamkeeper.Server, values ...string) {
	t.Helper()
	client := connect(t, kafka, kgo.DefaultProduceTopic("orders"))
	for _, value := range values {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// consume reads count records as a group member, starting at the group's committed offsets.
func consume(t *testing.T, kafka *streamkeeper.Server, count int) string {
	t.Helper()
	client := connect(t, kafka, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	var values []string
	for len(values) < count {
		client.PollFetches(t.Context()).EachRecord(func(record *kgo.Record) { values = append(values, string(record.Value)) })
	}
	if err := client.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(err)
	}
	client.Close()
	return strings.Join(values, " ")
}

func TestGroupResumesAfterCrash(t *testing.T) {
	kafka := streamkeeper.Start(t, streamkeeper.Topic("orders"))
	produce(t, kafka, "a", "b")
	if read := consume(t, kafka, 2); read != "a b" {
		t.Error(read)
	}
	kafka.Crash(t, 0)
	produce(t, kafka, "c")
	if read := consume(t, kafka, 1); read != "c" {
		t.Error(read)
	}
}

func TestWaitsReturnWhenConditionIsMet(t *testing.T) {
	kafka := streamkeeper.Start(t, streamkeeper.Topic("orders"))
	produce(t, kafka, "a", "b")
	kafka.WaitForRecords(t, "orders", 2)
	if read := consume(t, kafka, 2); read != "a b" {
		t.Error(read)
	}
	kafka.WaitForGroup(t, "billing", "caught-up")
	kafka.WaitForGroupWith(t, "billing", "caught-up", streamkeeper.Wait{Topic: "orders"})
	kafka.WaitForGroup(t, "billing", "empty")
}

func TestAdvancingTheClockAbortsOpenTransaction(t *testing.T) {
	kafka := streamkeeper.Start(t, streamkeeper.Topic("orders"))
	client := connect(t, kafka, kgo.TransactionalID("till"), kgo.TransactionTimeout(time.Minute))
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	kafka.Advance(t, time.Minute)
	if err := client.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
		t.Error("the timed-out transaction was committed")
	}
}

func TestRestoreReturnsToSnapshot(t *testing.T) {
	kafka := streamkeeper.Start(t, streamkeeper.Topic("orders"))
	produce(t, kafka, "a")
	kafka.Snapshot(t, "one-order")
	produce(t, kafka, "b")
	kafka.Restore(t, "one-order")
	if count := endOffset(t, kafka); count != 1 {
		t.Error(count)
	}
}

func TestFencedMemberRejoins(t *testing.T) {
	kafka := streamkeeper.Start(t, streamkeeper.Topic("orders"))
	client := connect(t, kafka, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.HeartbeatInterval(50*time.Millisecond))
	kafka.WaitForGroup(t, "billing", "stable")
	member, _ := client.GroupMetadata()
	kafka.Fence(t, "billing", member)
	for current := member; current == member; current, _ = client.GroupMetadata() {
		time.Sleep(10 * time.Millisecond)
	}
}

func TestEndTransactionCommitsOpenTransaction(t *testing.T) {
	kafka := streamkeeper.Start(t, streamkeeper.Topic("orders"))
	client := connect(t, kafka, kgo.TransactionalID("till"))
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	kafka.EndTransaction(t, "till", true)
	kafka.WaitForRecords(t, "orders", 1)
}

func TestProducerRetriesAfterInjectedFaults(t *testing.T) {
	kafka := streamkeeper.Start(t, streamkeeper.Topic("orders"))
	kafka.Fault(t, streamkeeper.Fault{API: "Produce", Times: 2, Error: "NOT_LEADER_OR_FOLLOWER"})
	kafka.Fault(t, streamkeeper.Fault{API: "Produce", LostResponse: true, Delay: 10 * time.Millisecond})
	produce(t, kafka, "once")
	if left, count := kafka.FaultsLeft(t), endOffset(t, kafka); left != 0 || count != 1 {
		t.Error(left, count)
	}
}

// endOffset returns the end offset of partition 0. It fails the test on error.
func endOffset(t *testing.T, kafka *streamkeeper.Server) int64 {
	t.Helper()
	offsets, err := kadm.NewClient(connect(t, kafka)).ListEndOffsets(t.Context(), "orders")
	if err != nil || offsets.Error() != nil {
		t.Fatal(err, offsets.Error())
	}
	offset, _ := offsets.Lookup("orders", 0)
	return offset.Offset
}

func TestServerIsEmptyAtStartOfEachTest(t *testing.T) {
	shared := streamkeeper.Start(t, streamkeeper.Topic("orders"))
	for number := range 100 {
		t.Run(fmt.Sprint(number), func(t *testing.T) {
			kafka := shared
			if number%2 == 0 {
				t.Parallel()
				kafka = streamkeeper.Start(t, streamkeeper.Topic("orders"))
			} else {
				kafka.Reset(t)
			}
			if count := endOffset(t, kafka); count != 0 {
				t.Error(count)
			}
			produce(t, kafka, "a")
			if count := endOffset(t, kafka); count != 1 {
				t.Error(count)
			}
		})
	}
}

func TestCreatingAnExistingTopicFails(t *testing.T) {
	kafka := streamkeeper.Start(t, streamkeeper.Topic("orders:3"))
	admin := kadm.NewClient(connect(t, kafka))
	created, err := admin.CreateTopics(t.Context(), 2, 1, nil, "orders", "payments")
	if err != nil || created["payments"].Err != nil || !errors.Is(created["orders"].Err, kerr.TopicAlreadyExists) {
		t.Error(err, created)
	}
}

func TestClientCanStartBeforeServer(t *testing.T) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := free.Addr().String()
	_ = free.Close()
	client := connect(t, &streamkeeper.Server{Bootstrap: address})
	sent := make(chan error, 1)
	client.Produce(t.Context(), &kgo.Record{Topic: "orders"}, func(_ *kgo.Record, err error) { sent <- err })
	kafka := streamkeeper.Start(t, streamkeeper.Listen(address), streamkeeper.Topic("orders"))
	if err := <-sent; err != nil || kafka.Bootstrap != address {
		t.Error(err, kafka.Bootstrap)
	}
}

func TestFaultsSelectAPartitionOrGroupAndCanBeAwaited(t *testing.T) {
	kafka := streamkeeper.Start(t, streamkeeper.Topic("orders"))
	timedOut := kafka.AddFault(t, streamkeeper.Fault{
		API: "Produce", Topic: "orders", Partition: streamkeeper.Partition(0), Error: "REQUEST_TIMED_OUT", Processed: true,
	})
	moved := kafka.AddFault(t, streamkeeper.Fault{Coordinator: "moved", Group: "billing"})
	produce(t, kafka, "once")
	kafka.WaitForFault(t, timedOut, 1, time.Minute)
	if read := consume(t, kafka, 1); read != "once" {
		t.Error(read)
	}
	kafka.WaitForFault(t, moved, 1, time.Minute)
}
