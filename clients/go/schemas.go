package streamkeeper

import (
	"encoding/json"
	"net/http"
	"net/url"
	"testing"
	"time"
)

// Schema is a schema to register.
type Schema struct {
	// Text is the schema.
	Text string `json:"schema"`
	// Type is "AVRO" (the default), "PROTOBUF" or "JSON".
	Type       string      `json:"type,omitempty"`
	References []Reference `json:"references,omitempty"`
}

// Reference names a registered schema that another one uses.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// RegisterSchema registers a schema under a subject, such as "orders-value", and returns its id.
func (s *Server) RegisterSchema(t testing.TB, subject string, schema Schema) int {
	t.Helper()
	route := controlPath + "/subjects/" + url.PathEscape(subject) + "/versions"
	return request[struct{ ID int }](t, s, http.MethodPost, route, schema).ID
}

// Data is a record with a structured key and value. Each is converted with json.Marshal, unless it is a JSON. A []byte is
// written as it is, and nil is null.
type Data struct {
	// Key, if it is a string, stays plain text unless the subject TOPIC-key exists.
	Key     any
	Value   any
	Headers []Header
	// Partition, if set, selects the partition, as in Partition: streamkeeper.Partition(0).
	Partition *int32
	// Timestamp has millisecond precision. The default is the broker's time.
	Timestamp time.Time
}

// JSON is JSON text for the Key or Value of Data. By default, it is encoded with the latest schema of the topic's subject.
type JSON struct {
	Text string `json:"json"`
	// Message, if set, selects a Protobuf message other than the schema's first.
	Message string `json:"message,omitempty"`
	// Subject, if set, selects a subject other than TOPIC-value or TOPIC-key.
	Subject string `json:"subject,omitempty"`
	// SchemaID, if set, selects a schema, such as an older version.
	SchemaID int `json:"id,omitempty"`
}

// jsonData is the key_data or value_data of a record in the test control API.
type jsonData struct {
	JSON
	Error string `json:"error,omitempty"`
}

// ProduceData is like Produce, but encodes each key and value with the schema of the topic's subject, or as JSON text if
// the broker has no schema registry.
func (s *Server) ProduceData(t testing.TB, topic string, records ...Data) {
	t.Helper()
	body := make([]jsonRecord, len(records))
	for index, data := range records {
		record := newJSONRecord(Record{Headers: data.Headers, Timestamp: data.Timestamp}, data.Partition)
		record.Key, record.KeyData = encode(t, data.Key)
		record.Value, record.ValueData = encode(t, data.Value)
		body[index] = record
	}
	s.appendRecords(t, topic, body)
}

// encode returns a key or value as either raw bytes or structured data.
func encode(t testing.TB, data any) ([]byte, *jsonData) {
	t.Helper()
	switch data := data.(type) {
	case []byte:
		return data, nil
	case JSON:
		return nil, &jsonData{JSON: data}
	case *JSON:
		if data != nil {
			return nil, &jsonData{JSON: *data}
		}
	}
	text, err := json.Marshal(data)
	if err != nil {
		t.Fatal(err)
	}
	if string(text) == "null" {
		return nil, nil
	}
	return nil, &jsonData{JSON: JSON{Text: string(text)}}
}

// DecodedRecord is a record that was read, with its decoded key and value.
type DecodedRecord struct {
	Record
	key, value *jsonData
}

// DecodedRecords is like Records, but also decodes each key and value with its schema.
func (s *Server) DecodedRecords(t testing.TB, topic string) []DecodedRecord {
	t.Helper()
	query := "encoding=base64"
	if s.state().hasSchemaRegistry {
		query += "&decode=true"
	}
	var records []DecodedRecord
	for _, read := range s.read(t, topic, query) {
		records = append(records, DecodedRecord{Record: read.Record, key: read.KeyData, value: read.ValueData})
	}
	return records
}

// Decode stores the value in target, as json.Unmarshal does. A value without a schema must be JSON text.
func (r DecodedRecord) Decode(t testing.TB, target any) {
	t.Helper()
	text := r.Value
	if text == nil {
		text = []byte("null")
	}
	r.decode(t, "value", r.value, text, target)
}

// DecodeKey stores the key in target, as json.Unmarshal does. A key without a schema is a string.
func (r DecodedRecord) DecodeKey(t testing.TB, target any) {
	t.Helper()
	text := []byte("null")
	if r.Key != nil {
		// Every string has a JSON form.
		text, _ = json.Marshal(string(r.Key))
	}
	r.decode(t, "key", r.key, text, target)
}

// decode unmarshals what the broker has decoded, or text if the key or value has no schema.
func (r DecodedRecord) decode(t testing.TB, part string, decoded *jsonData, text []byte, target any) {
	t.Helper()
	const message = "cannot decode the %s at partition %d, offset %d: %v"
	if decoded != nil {
		if decoded.Error != "" {
			t.Fatalf(message, part, r.Partition, r.Offset, decoded.Error)
		}
		text = []byte(decoded.Text)
	}
	if err := json.Unmarshal(text, target); err != nil {
		t.Fatalf(message, part, r.Partition, r.Offset, err)
	}
}
