// Package security_test has a test for each authorization bypass that was published for NATS servers, and for similar
// ones. What is denied stays denied through wildcards, queue groups, mappings, imports, traces and leafnodes, and
// nobody can impersonate another.
package security_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
