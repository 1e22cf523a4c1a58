package streamkeeper

import "testing"

type order struct {
	ID int64 `json:"id"`
}

func TestStructuredDataIsEncodedAndDecoded(t *testing.T) {
	kafka := Start(t, SchemaRegistry())
	schema := `{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}`
	kafka.RegisterSchema(t, "orders-value", Schema{Text: schema})
	sent := order{ID: 1<<62 + 1}
	kafka.ProduceData(t, "orders", Data{Key: "ann", Value: sent}, Data{Value: (*order)(nil)}, Data{Value: []byte("poison")})
	records := kafka.DecodedRecords(t, "orders")
	var read *order
	var key string
	records[0].Decode(t, &read)
	records[0].DecodeKey(t, &key)
	expectEqual(t, []any{*read, key, string(records[0].Key), records[0].Value[0]}, []any{sent, "ann", "ann", byte(0)})
	records[1].Decode(t, &read)
	expectEqual(t, read, (*order)(nil))
	expectFailure(t, "cannot decode the value at partition 0, offset 2", func(t testing.TB) { records[2].Decode(t, &read) })
	wrong := Data{Value: map[string]string{"id": "one"}}
	expectFailure(t, "id", func(t testing.TB) { kafka.ProduceData(t, "orders", wrong) })
}

func TestAttachedFixtureDecodesKeysAndProtobufMessages(t *testing.T) {
	kafka := Start(t, SchemaRegistry())
	id := kafka.RegisterSchema(t, "bills-key", Schema{Text: `"string"`})
	schema := `syntax = "proto3"; message First {} message Bill { string name = 1; }`
	kafka.RegisterSchema(t, "bills-value", Schema{Text: schema, Type: "PROTOBUF"})
	kafka.ProduceData(t, "bills", Data{Key: "ann", Value: JSON{Text: `{"name": "tea"}`, Message: "Bill"}})
	record := Start(t, URL(kafka.HTTP)).DecodedRecords(t, "bills")[0]
	var key string
	var bill map[string]string
	record.DecodeKey(t, &key)
	record.Decode(t, &bill)
	expectEqual(t, record.Key, append([]byte{0, 0, 0, 0, byte(id), 6}, "ann"...))
	expectEqual(t, []any{key, bill}, []any{"ann", map[string]string{"name": "tea"}})
}

func TestWithoutARegistryDataIsJSONText(t *testing.T) {
	kafka := Start(t, Topic("orders:2"))
	kafka.ProduceData(t, "orders", Data{Value: order{ID: 1}, Partition: Partition(1)})
	record := kafka.DecodedRecords(t, "orders")[0]
	var read order
	record.Decode(t, &read)
	expectEqual(t, []any{string(record.Value), record.Partition, read}, []any{`{"id":1}`, int32(1), order{ID: 1}})
}
