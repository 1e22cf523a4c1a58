package streamkeeper

import "testing"

// A second Streamkeeper stands in for the cluster.
func TestExternalKafka(t *testing.T) {
	cluster := Start(t)
	t.Setenv("STREAMKEEPER_KAFKA", cluster.Bootstrap)
	for _, test := range []struct {
		name      string
		isSkipped bool
		run       func(t *testing.T)
	}{
		{"fault", true, func(t *testing.T) { Start(t, Topic("orders")).Crash(t, 0) }},
		{"setting", true, func(t *testing.T) { Start(t, Setting("log.retention.ms", 1)) }},
		{"records", false, func(t *testing.T) {
			Start(t, Topic("orders")).Produce(t, "orders", Text("a book"))
			cluster.WaitForRecords(t, "orders", 1)
		}},
	} {
		var subtest *testing.T
		t.Run(test.name, func(t *testing.T) {
			subtest = t
			test.run(t)
		})
		if subtest.Skipped() != test.isSkipped {
			t.Errorf("%s: skipped is %v", test.name, subtest.Skipped())
		}
	}
}
