// Package tracing_test checks tracing domains and watches from the outside. [trace-control.md]
package tracing_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
