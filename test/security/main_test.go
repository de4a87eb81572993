// Package security_test tests who gets in, and what they can do and learn. A file's name begins with its topic:
//
//	bypass      each authorization bypass that was published for NATS servers, and similar ones: what is denied
//	            stays denied through wildcards, queue groups, mappings, imports, traces and leafnodes, and nobody
//	            can impersonate another
//	bystander   each feature beside a user who is denied its subjects
//	hostile     what no client should send
//	operator    operator mode and authorization callouts, with JWTs that the public library makes
//	revocation  OCSP, with the tests' own authorities and responders
package security_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
