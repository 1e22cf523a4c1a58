package streamkeeper

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// Command describes an application for Server.Run.
type Command struct {
	// Args are the program and its arguments.
	Args []string
	// Env has variables to add to the inherited ones, each as "NAME=value".
	Env []string
	// Dir is the working directory.
	Dir string
	// RestartOnFailure starts the application again if it exits with an error.
	RestartOnFailure bool
}

// Application is an application that runs as a process. Stop, Kill and Start fail the test if it has exited with an
// error that WaitForExit has not returned.
type Application struct {
	server *Server
	path   string
}

type applicationExit struct {
	Code int `json:"exit_code"`
}

// Run runs an application as a process, which `streamkeeper chaos` can stop, kill and restart. In its arguments and its
// environment, Bootstrap is replaced with an address of its own. It is killed when the test ends.
func (s *Server) Run(t testing.TB, command Command) *Application {
	t.Helper()
	state := s.state()
	if state.url != "" {
		t.Fatal(`Run needs a broker that the fixture has started; pass URL("") to Start`)
	}
	s.join(t)
	supervisor := exec.Command(state.binary, "supervise", "--http="+s.HTTP)
	if command.Dir != "" {
		supervisor.Args = append(supervisor.Args, "--dir="+command.Dir)
	}
	if command.RestartOnFailure {
		supervisor.Args = append(supervisor.Args, "--restart-on-failure")
	}
	supervisor.Args = append(append(supervisor.Args, "--"), command.Args...)
	supervisor.Env = append(append(os.Environ(), command.Env...), "STREAMKEEPER_HTTP_TOKEN="+state.token)
	var errors strings.Builder
	supervisor.Stderr = &errors
	input, err := supervisor.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := supervisor.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := supervisor.Start(); err != nil {
		t.Fatal(err)
	}
	dismiss := func() {
		_ = input.Close()
		_ = supervisor.Wait()
	}

	var ready struct{ ID int }
	if json.NewDecoder(output).Decode(&ready) != nil {
		dismiss()
		t.Fatal(strings.TrimSpace(errors.String()))
	}
	t.Cleanup(dismiss)
	// The report then shows the groups before the application's members are removed.
	s.explainIfFailed(t)
	return &Application{server: s, path: fmt.Sprintf("/test/v1/applications/%d", ready.ID)}
}

// Stop sends SIGTERM, waits for the exit, and returns the exit code.
func (a *Application) Stop(t testing.TB) int {
	t.Helper()
	return request[applicationExit](t, a.server, http.MethodPost, a.path+"/stop", nil).Code
}

// Kill sends SIGKILL, and waits for the exit.
func (a *Application) Kill(t testing.TB) {
	t.Helper()
	a.server.call(t, http.MethodPost, a.path+"/kill", nil)
}

// Start starts the application again.
func (a *Application) Start(t testing.TB) {
	t.Helper()
	a.server.call(t, http.MethodPost, a.path+"/start", nil)
}

// WaitForExit waits until the application exits by itself, and returns the exit code.
func (a *Application) WaitForExit(t testing.TB, timeout time.Duration) int {
	t.Helper()
	path := fmt.Sprintf("%s/wait?timeout_ms=%d", a.path, timeout.Milliseconds())
	return request[applicationExit](t, a.server, http.MethodGet, path, nil).Code
}
