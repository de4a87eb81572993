// Package process_test tests faults that a simulation cannot show, most of them with real processes. A file's name
// begins with its topic:
//
//	chaos       random administration and outages
//	clocksteps  steps of the wall clock
//	crash       kills under load
//	packetloss  lost packets between servers
package process_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
