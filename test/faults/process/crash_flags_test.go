package process_test

// The crash_* files kill JetStream servers repeatedly, and check that each acknowledged message is stored once and in
// order. [J-60]
//
//	go test -timeout 0 -run Trouble -kills 1800 -pause 0  # about an hour

import (
	"flag"
	"time"
)

// make random asks for more kills, for no pause, and for the large test.
var (
	kills = flag.Int("kills", 8, "how often the server is killed")
	pause = flag.Duration("pause", 5*time.Millisecond, "how long a client of a cluster waits between two operations")
	large = flag.Bool("large", false, "also run the test that writes gigabytes")
)
