package streamkeeper

import (
	"net/http"
	"testing"
)

// ChaosOptions configures chaos mode.
type ChaosOptions struct {
	// Seed fixes the schedule of faults.
	Seed uint64 `json:"seed"`
	// Intensity is "low", "medium" (the default) or "high".
	Intensity string `json:"intensity,omitempty"`
	// Kinds are the kinds of faults, such as "error" or "crash". The default is all.
	Kinds []string `json:"kinds,omitempty"`
}

// Chaos turns on chaos mode. The default is the seed in STREAMKEEPER_CHAOS, if that is set.
func Chaos(chaos ChaosOptions) Option {
	return func(o *options) { o.chaos = &chaos }
}

// ChaosReport lists the faults that chaos mode has injected.
type ChaosReport struct {
	ChaosOptions
	// State is "running", "paused" or "off".
	State string `json:"state"`
	// Injected is the number of faults of each kind.
	Injected map[string]int `json:"injected"`
	// Skipped is the number of scheduled faults that exceeded the rate limits.
	Skipped int `json:"skipped"`
	// Events are the most recent faults.
	Events []ChaosEvent `json:"events"`
}

// ChaosEvent is one injected fault.
type ChaosEvent struct {
	// AtMS is the time since chaos started, in milliseconds.
	AtMS int64  `json:"at_ms"`
	Kind string `json:"kind"`
	API  string `json:"api"`
	// Request counts the requests of the API, from 1.
	Request  int    `json:"request"`
	ClientID string `json:"client_id"`
	Detail   string `json:"detail"`
}

// PauseChaos stops injecting chaos faults, so that the test can set up or verify.
func (s *Server) PauseChaos(t testing.TB) {
	t.Helper()
	s.call(t, http.MethodPost, "/test/v1/chaos/pause", nil)
}

// ResumeChaos continues the chaos schedule.
func (s *Server) ResumeChaos(t testing.TB) {
	t.Helper()
	s.call(t, http.MethodPost, "/test/v1/chaos/resume", nil)
}

// ReplayChaos injects exactly the faults that `streamkeeper chaos` has printed, such as "Produce#2:lost_response".
func (s *Server) ReplayChaos(t testing.TB, faults string) {
	t.Helper()
	s.call(t, http.MethodPost, "/test/v1/chaos/replay", fields{"faults": faults})
}

// ChaosReport returns the chaos seed and the faults that were injected.
func (s *Server) ChaosReport(t testing.TB) ChaosReport {
	t.Helper()
	return request[ChaosReport](t, s, http.MethodGet, "/test/v1/chaos", nil)
}
