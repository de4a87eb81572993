// Package crash_test kills JetStream servers repeatedly and checks that each acknowledged message is stored once and
// in order. [J-60]
package crash_test

import (
	"flag"
	"testing"

	"github.com/midge-nats/midge/test/harness"
)

// kills is how often the server is killed; 20 here, hundreds by hand.
var kills = flag.Int("kills", 20, "how often the server is killed")

func TestMain(m *testing.M) {
	flag.Parse()
	harness.Main(m)
}
