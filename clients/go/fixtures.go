package streamkeeper

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path"
	"testing"
	"time"
)

// Record is a record to produce, or one that was read. A nil Key or Value is null.
type Record struct {
	Key     []byte   `json:"key"`
	Value   []byte   `json:"value"`
	Headers []Header `json:"headers,omitempty"`
	// Partition is set in a record that was read. To choose the partition of a new record, use ProduceTo.
	Partition int32 `json:"-"`
	// Offset is set in a record that was read.
	Offset int64 `json:"-"`
	// Timestamp has millisecond precision. The default is the broker's time.
	Timestamp time.Time `json:"-"`
}

// Header is a record header. A nil Value is null.
type Header struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

// Text returns a record with only a value.
func Text(value string) Record {
	return Record{Value: append([]byte{}, value...)}
}

type jsonRecord struct {
	Record
	JSONPartition *int32    `json:"partition"`
	JSONOffset    *int64    `json:"offset"`
	TimestampMS   *int64    `json:"timestamp_ms"`
	KeyData       *jsonData `json:"key_data,omitempty"`
	ValueData     *jsonData `json:"value_data,omitempty"`
}

func newJSONRecord(record Record, partition *int32) jsonRecord {
	result := jsonRecord{Record: record, JSONPartition: partition}
	if milliseconds := record.Timestamp.UnixMilli(); !record.Timestamp.IsZero() {
		result.TimestampMS = &milliseconds
	}
	return result
}

// Member is a member of a group.
type Member struct {
	ID       string `json:"id"`
	ClientID string `json:"client_id"`
	Host     string `json:"host"`
	// Partitions are the assigned partitions, sorted.
	Partitions []TopicPartition `json:"partitions"`
}

// TopicPartition identifies a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// UnmarshalJSON decodes a pair of topic and partition.
func (p *TopicPartition) UnmarshalJSON(text []byte) error {
	return json.Unmarshal(text, &[]any{&p.Topic, &p.Partition})
}

// GroupOffset is a group's position in a partition.
type GroupOffset struct {
	Topic     string
	Partition int32
	// Committed is nil if the group has no committed offset.
	Committed *int64
	// End is the log end offset.
	End int64
	Lag int64
}

// CreateTopic creates a topic, such as "orders", "orders:6" or "orders:6:cleanup.policy=compact", and returns its name.
func (s *Server) CreateTopic(t testing.TB, topic string) string {
	t.Helper()
	return s.create(t, fields{"topic": topic})
}

// UniqueTopic is like CreateTopic, but adds a random suffix to the name. The topic is deleted when the test ends.
func (s *Server) UniqueTopic(t testing.TB, topic string) string {
	t.Helper()
	name := s.create(t, fields{"topic": topic, "unique": true})
	t.Cleanup(func() { s.call(t, http.MethodDelete, controlPath+"/topics/"+name, nil) })
	// Cleanups run in reverse order, so a failure is explained while the topic still exists.
	s.explainIfFailed(t)
	return name
}

// Produce appends records to a topic. A key selects the same partition as in the Java client and franz-go, and a record
// without a key goes to partition 0. One call takes up to 10,000 records and about 3 MB of keys, values and headers.
func (s *Server) Produce(t testing.TB, topic string, records ...Record) {
	t.Helper()
	s.produce(t, topic, nil, records)
}

// ProduceTo appends records to one partition.
func (s *Server) ProduceTo(t testing.TB, topic string, partition int32, records ...Record) {
	t.Helper()
	s.produce(t, topic, &partition, records)
}

func (s *Server) produce(t testing.TB, topic string, partition *int32, records []Record) {
	t.Helper()
	body := make([]jsonRecord, len(records))
	for index, record := range records {
		if record.Partition != 0 && (partition == nil || *partition != record.Partition) {
			t.Fatalf("record %d has Partition %d; choose the partition with ProduceTo", index, record.Partition)
		}
		body[index] = newJSONRecord(record, partition)
	}
	s.appendRecords(t, topic, body)
}

func (s *Server) appendRecords(t testing.TB, topic string, records []jsonRecord) {
	t.Helper()
	route := controlPath + s.topicPath(topic) + "/records?encoding=base64"
	response := request[struct{ Warning string }](t, s, http.MethodPost, route, fields{"records": records})
	if response.Warning != "" {
		t.Log(response.Warning)
	}
}

// Records returns the records that a read_committed consumer would receive, ordered by partition and offset.
func (s *Server) Records(t testing.TB, topic string) []Record {
	t.Helper()
	var records []Record
	for _, read := range s.read(t, topic, "encoding=base64") {
		records = append(records, read.Record)
	}
	return records
}

func (s *Server) read(t testing.TB, topic, query string) []jsonRecord {
	t.Helper()
	route := controlPath + s.topicPath(topic) + "/records?" + query
	records := request[struct{ Records []jsonRecord }](t, s, http.MethodGet, route, nil).Records
	for index := range records {
		read := &records[index]
		read.Partition, read.Offset = *read.JSONPartition, *read.JSONOffset
		read.Timestamp = time.UnixMilli(*read.TimestampMS)
	}
	return records
}

// Compact compacts a topic now, so that only the latest record of each key remains.
func (s *Server) Compact(t testing.TB, topic string) {
	t.Helper()
	s.call(t, http.MethodPost, controlPath+s.topicPath(topic)+"/compact", nil)
}

// Members returns a group's members with their partitions.
func (s *Server) Members(t testing.TB, group string) []Member {
	t.Helper()
	return request[struct{ Members []Member }](t, s, http.MethodGet, controlPath+s.groupPath(group)+"/members", nil).Members
}

// Offsets returns a group's committed offset and lag in each partition.
func (s *Server) Offsets(t testing.TB, group string) []GroupOffset {
	t.Helper()
	route := controlPath + s.groupPath(group) + "/offsets"
	return request[struct{ Offsets []GroupOffset }](t, s, http.MethodGet, route, nil).Offsets
}

// Lag returns a group's total lag.
func (s *Server) Lag(t testing.TB, group string) int64 {
	t.Helper()
	return request[struct{ Lag int64 }](t, s, http.MethodGet, controlPath+s.groupPath(group)+"/offsets", nil).Lag
}

// Commit commits an offset for a group that has no members, so that its consumers start there.
func (s *Server) Commit(t testing.TB, group, topic string, partition int32, offset int64) {
	t.Helper()
	body := fields{"topic": topic, "partition": partition, "offset": offset}
	s.call(t, http.MethodPost, controlPath+s.groupPath(group)+"/offsets", body)
}

// Explain explains all groups, and lists any chaos faults. On a shared broker, it explains only the groups that were
// named in calls to this Server or that read its topics.
func (s *Server) Explain(t testing.TB) string {
	t.Helper()
	return request[struct{ Text string }](t, s, http.MethodPost, controlPath+"/report", s.reportBody()).Text
}

func (s *Server) reportBody() fields {
	state, body := s.state(), fields{}
	if !state.isShared {
		return body
	}
	state.mutex.Lock()
	defer state.mutex.Unlock()
	for field, used := range map[string]map[string]bool{"groups": state.groups, "topics": state.topics} {
		names := []string{}
		for name := range used {
			names = append(names, name)
		}
		body[field] = names
	}
	return body
}

// explainIfFailed makes the test explain the groups when it ends, if it has failed.
func (s *Server) explainIfFailed(t testing.TB) {
	t.Cleanup(func() {
		if outcomeOf(t) == failed {
			s.explainFailure(t)
		}
	})
}

// explainFailure logs the explanation and keeps the broker up, unless the test or one of its subtests has done so.
func (s *Server) explainFailure(t testing.TB) {
	t.Helper()
	state := s.state()
	state.mutex.Lock()
	isExplained := state.explained[t.Name()]
	for name := t.Name(); name != "." && name != "/"; name = path.Dir(name) {
		state.explained[name] = true
	}
	state.mutex.Unlock()
	if isExplained {
		return
	}
	var report struct{ Text string }
	if _, err := s.send(http.MethodPost, controlPath+"/report", s.reportBody(), &report); err != nil {
		t.Log(err)
		return
	}
	t.Log("Streamkeeper after the failed test:\n" + report.Text)
	if state.keepSeconds > 0 {
		// t.Log would hold the notice back until the test has ended.
		_, _ = fmt.Fprintf(os.Stderr, "%s failed. Keeping the broker at %s for %d s. Web UI: %s://%s/\n",
			t.Name(), s.Bootstrap, state.keepSeconds, state.scheme, s.HTTP)
		time.Sleep(time.Duration(state.keepSeconds) * time.Second)
	}
}

func (s *Server) create(t testing.TB, body fields) string {
	t.Helper()
	name := request[struct{ Name string }](t, s, http.MethodPost, controlPath+"/topics", body).Name
	state := s.state()
	state.use(state.topics, name)
	return name
}

func (s *Server) topicPath(topic string) string {
	state := s.state()
	state.use(state.topics, topic)
	return "/topics/" + url.PathEscape(topic)
}

func (s *Server) groupPath(group string) string {
	state := s.state()
	state.use(state.groups, group)
	return "/groups/" + url.PathEscape(group)
}

func (s *session) use(names map[string]bool, name string) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	names[name] = true
}
