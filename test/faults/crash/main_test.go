// Package crash_test kills JetStream servers repeatedly and checks that each acknowledged message is stored once and
// in order. [J-60]
//
//	go test -timeout 0 -run Trouble -kills 1800 -pause 0  # about an hour
package crash_test

import (
	"flag"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// make random asks for more kills, for no pause, and for the large test.
var (
	kills = flag.Int("kills", 8, "how often the server is killed")
	pause = flag.Duration("pause", 5*time.Millisecond, "how long a client of a cluster waits between two operations")
	large = flag.Bool("large", false, "also run the test that writes gigabytes")
)

func TestMain(m *testing.M) {
	flag.Parse()
	harness.Main(m)
}
