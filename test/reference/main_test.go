// Package reference_test holds midge against nats-server. A file's name begins with its topic:
//
//	auth     whom both admit, what they permit, and what they show
//	interop  systems that have both
package reference_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
