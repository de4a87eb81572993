// Package hostile_test sends servers what no client should: absurd numbers, endless lines, deep JSON, control
// characters, silence and floods. Each time the result is a clear -ERR or a close with its reason in /connz, other
// clients are unaffected, and memory stays bounded.
package hostile_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
