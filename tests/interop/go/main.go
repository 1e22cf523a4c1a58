// Tells a story of the client matrix with franz-go, `client first-send|records|transactions BOOTSTRAP NAME`, or is a member of a
// consumer group, `client member …`, or logs in, `client login …`.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const patience = time.Minute

// story is what the checks share.
type story struct {
	ctx       context.Context
	bootstrap string
	topic     string
	group     string
}

func main() {
	if len(os.Args) > 6 && os.Args[1] == "member" {
		join(os.Args[2], os.Args[3], os.Args[4], os.Args[5], os.Args[6], os.Args[7:]...)
		return
	}
	if len(os.Args) > 2 && os.Args[1] == "login" {
		logIn(os.Args[2], os.Args[3:])
		return
	}
	stories := map[string]func(story){"first-send": story.firstSend, "records": story.tellRecords, "transactions": story.tellTransactions}
	if len(os.Args) != 4 || stories[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "usage: client first-send|records|transactions BOOTSTRAP NAME")
		os.Exit(2)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	stories[os.Args[1]](story{ctx: ctx, bootstrap: os.Args[2], topic: os.Args[3], group: os.Args[3] + "-group"})
}

// verdict is the line printed for each check.
type verdict struct {
	Check string `json:"check"`
	OK    bool   `json:"ok"`
	Error string `json:"error,omitempty"`
}

func (v verdict) print() {
	line, _ := json.Marshal(v)
	fmt.Println(string(line))
}

// check tells whether a part of the story went through. The first that fails ends the program with exit code 1.
func check(name string, part func()) {
	defer func() {
		if failure := recover(); failure != nil {
			verdict{Check: name, Error: fmt.Sprint(failure)}.print()
			os.Exit(1)
		}
	}()
	part()
	verdict{Check: name, OK: true}.print()
}

// must ends the check that runs if there is an error.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

// get is the value, or the end of the check that runs.
func get[T any](value T, err error) T {
	must(err)
	return value
}

func equal[T comparable](expected, found T) {
	if expected != found {
		panic(fmt.Sprintf("expected %v, found %v", expected, found))
	}
}

// sameList fails with the first difference.
func sameList(expected, found []string) {
	for at := range min(len(expected), len(found)) {
		if expected[at] != found[at] {
			panic(fmt.Sprintf("at %d: expected %s, found %s", at, expected[at], found[at]))
		}
	}
	equal(fmt.Sprintf("%d records", len(expected)), fmt.Sprintf("%d records", len(found)))
}

// connect makes a client of the library. Records go to the partitions they name.
func (s story) connect(options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.SeedBrokers(s.bootstrap), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return get(kgo.NewClient(options...))
}

// firstSend sends one record to a topic that nobody has made.
func (s story) firstSend() {
	logger := kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)
	client := get(kgo.NewClient(kgo.SeedBrokers(s.bootstrap), kgo.AllowAutoTopicCreation(), kgo.WithLogger(logger)))
	defer client.Close()
	must(client.ProduceSync(s.ctx, &kgo.Record{Topic: s.topic, Value: []byte("hello")}).FirstErr())
}

func (s story) admin() *kadm.Client {
	return kadm.NewClient(s.connect())
}

func (s story) createTopic(partitions int) {
	admin := s.admin()
	defer admin.Close()
	get(admin.CreateTopic(s.ctx, int32(partitions), 1, nil, s.topic))
	// Kafka creates a topic first and its broker learns of it later. The context ends the wait.
	for !get(admin.ListTopics(s.ctx)).Has(s.topic) {
		time.Sleep(50 * time.Millisecond)
	}
	equal(partitions, len(get(admin.ListTopics(s.ctx, s.topic))[s.topic].Partitions))
}

// read gives the records of a partition from its beginning up to the one that is the last.
func (s story) read(partition int32, isLast func(*kgo.Record) bool, options ...kgo.Opt) []*kgo.Record {
	start := map[string]map[int32]kgo.Offset{s.topic: {partition: kgo.NewOffset().AtStart()}}
	consumer := s.connect(append(options, kgo.ConsumePartitions(start))...)
	defer consumer.Close()
	var found []*kgo.Record
	for len(found) == 0 || !isLast(found[len(found)-1]) {
		fetches := consumer.PollFetches(s.ctx)
		must(fetches.Err())
		found = append(found, fetches.Records()...)
	}
	return found
}
