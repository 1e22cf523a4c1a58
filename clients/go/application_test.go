//go:build unix

package streamkeeper

import (
	"strings"
	"testing"
	"time"
)

func TestAnApplicationGetsItsOptionsAndItsOwnAddress(t *testing.T) {
	kafka := Start(t)
	script := `[ "$KAFKA" = "$STREAMKEEPER_BOOTSTRAP" ] && echo "in $PWD."; exit 3`
	application := kafka.Run(t, Command{
		Args: []string{"sh", "-c", script}, Env: []string{"KAFKA=" + kafka.Bootstrap}, Dir: "/", RestartOnFailure: true,
	})
	expectEqual(t, application.WaitForExit(t, time.Minute), 3)
	expectEqual(t, strings.Count(kafka.Explain(t), "in /."), 11)
	expectFailure(t, `cannot run "no-such-program"`, func(t testing.TB) {
		kafka.Run(t, Command{Args: []string{"no-such-program"}})
	})
}

func TestAnApplicationEndsWithItsTest(t *testing.T) {
	kafka := Start(t)
	var application *Application
	t.Run("owner", func(t *testing.T) {
		application = kafka.Run(t, Command{Args: []string{"sleep", "600"}})
		application.Kill(t)
		application.Start(t)
		expectEqual(t, application.Stop(t), 143)
	})
	expectFailure(t, "was closed", application.Start)
}
