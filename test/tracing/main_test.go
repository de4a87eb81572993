// Package tracing_test tests from outside what servers record, and what the commands and pages make of it. A file's
// name begins with its topic:
//
//	agreement   midge explain, a trace and a real publish against each other [I-1]
//	browser     the web pages in a real browser
//	disclosure  who learns what
//	domain      tracing domains [trace-control.md]
//	drops       each reason in the ledger of dropped messages
//	find        midge find, in states that real clients have brought about
//	flows       how servers keep flows and whom they tell, midge flows, and deploy's dashboard and alerts
//	livepage    what the live page says about real faults, without a browser
//	otel        spans, with a collector of the tests' own [otel.md]
//	response    traces of requests and their responses
//	stuck       each reason why a consumer can be stuck, and what midge explain says of it [I-10]
//	watch       watches [trace-control.md]
package tracing_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
