package streamkeeper

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"
)

func isOpen(address string) bool {
	connection, err := net.Dial("tcp", address)
	if err == nil {
		_ = connection.Close()
	}
	return err == nil
}

// watchData makes servers create their data directories in a new directory. The result reports whether it has any.
func watchData(t *testing.T) func() bool {
	// The cleanup of t.TempDir fails under Wine.
	directory, err := os.MkdirTemp("", "server-test")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(directory) })
	t.Setenv("TMPDIR", directory)
	t.Setenv("TMP", directory)
	return func() bool {
		entries, err := os.ReadDir(directory)
		if err != nil {
			t.Error(err)
		}
		return len(entries) > 0
	}
}

func TestDataIsDeletedAfterTheTest(t *testing.T) {
	hasData := watchData(t)
	t.Run("with a server", func(t *testing.T) {
		if Start(t, Topic("orders")); !hasData() {
			t.Error("the server has no data directory")
		}
	})
	if hasData() {
		t.Error("the data directory still exists")
	}
}

func TestServerExitsWhenTestProcessIsKilled(t *testing.T) {
	if os.Getenv("STREAMKEEPER_WAIT") != "" {
		fmt.Println(Start(t).Bootstrap)
		time.Sleep(time.Minute)
	}
	hasData := watchData(t)
	command := []string{os.Args[0], "-test.run", t.Name()}
	if runtime.GOOS != "windows" {
		// Some CI servers run tests under nohup.
		command = append([]string{"nohup"}, command...)
	}
	tests := exec.Command(command[0], command[1:]...)
	tests.Env = append(os.Environ(), "STREAMKEEPER_WAIT=1")
	output, err := tests.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := tests.Start(); err != nil {
		t.Fatal(err)
	}
	line, err := bufio.NewReader(output).ReadString('\n')
	address := strings.TrimSpace(line)
	if err != nil || !isOpen(address) {
		t.Fatal(line, err)
	}
	if err := tests.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = tests.Wait()
	for deadline := time.Now().Add(time.Minute); isOpen(address) || hasData(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the server is still running, or has left its data behind")
		}
	}
}

// failureRecorder is a testing.TB that records the Fatalf message instead of failing the test.
type failureRecorder struct {
	testing.TB
	message string
}

func (f *failureRecorder) Helper() {}

func (f *failureRecorder) Fatalf(format string, values ...any) {
	f.message = fmt.Sprintf(format, values...)
	runtime.Goexit()
}

func (f *failureRecorder) Fatal(values ...any) {
	f.Fatalf("%s", fmt.Sprint(values...))
}

// expectFailure checks that action fails its test with a message that contains want.
func expectFailure(t *testing.T, want string, action func(testing.TB)) {
	t.Helper()
	test, done := &failureRecorder{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		action(test)
	}()
	if <-done; !strings.Contains(test.message, want) {
		t.Errorf("%q does not contain %q", test.message, want)
	}
}

func TestStartupErrorsReportTheCause(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = taken.Close() }()
	for want, option := range map[string]Option{
		taken.Addr().String():                              Listen(taken.Addr().String()),
		"Invalid value x for configuration num.partitions": Setting("num.partitions", "x"),
		"cargo install":                                    Binary("/nowhere/streamkeeper"),
	} {
		expectFailure(t, want, func(t testing.TB) { Start(t, option) })
	}
}

func TestSchemaRegistryIsServedOnRequest(t *testing.T) {
	without := Start(t)
	expectFailure(t, "pass SchemaRegistry()", func(t testing.TB) { without.SchemaRegistryURL(t) })

	server := Start(t, SchemaRegistry())
	subjects := server.SchemaRegistryURL(t) + "/subjects"
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	read := func(response *http.Response, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = response.Body.Close() }()
		body, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(body))
	}
	schema := strings.NewReader(`{"schema": "\"string\""}`)
	read(client.Post(subjects+"/orders-value/versions", "application/json", schema))
	if got := read(client.Get(subjects)); got != `["orders-value"]` {
		t.Errorf("the subjects are %s", got)
	}
	server.Reset(t)
	if got := read(client.Get(subjects)); got != "[]" {
		t.Errorf("the subjects after a reset are %s", got)
	}
}
