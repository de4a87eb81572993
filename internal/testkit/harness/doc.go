// Package harness starts servers for black-box tests, and connects to them with nats.go or over raw sockets.
//
// [Start] starts a server inside the test process:
//
//	func TestEcho(t *testing.T) {
//		t.Parallel()
//		srv := harness.Start(t, `max_payload: 1k`)
//		nc := harness.Connect(t, srv)
//		...
//	}
//
// Where the process matters, as for a kill or for its memory, [StartBinary] runs the midge binary instead.
//
// Each test gets its own servers on free loopback ports. They are stopped when the test ends, and their logs are
// printed if it fails. Instead of sleeping, tests wait for a message, for a connection to close, or for a condition
// with [WaitUntil].
//
// [Simulate] runs a scenario with embedded servers on fake time. Use it whenever the outcome depends on a timeout, as
// it does in any JetStream cluster.
//
// [StartJetStreamCluster] starts servers with JetStream that a test can stop and start again.
//
// A [Bystander] shows that a feature's internal traffic is safe from a restricted user of the same account.
//
// Environment variables:
//
//	MIDGE_TEST_BIN        path of the server binary; by default it is built from cmd/midge.
//	                      Set it to another NATS server to run the same scenarios against that server.
//	MIDGE_TEST_ONLY       "binary" or "embedded", to run only that way where [Start] or [OnBinaryAndEmbedded] chooses.
//	MIDGE_REAL_TIME       if set, [Simulate] uses sockets and real time.
//	MIDGE_TEST_PEERS      directories to search first for nats-server binaries, separated as in PATH.
//	MIDGE_SKIP_TOOLS      if set, tests that need external programs are skipped, even if those are installed.
//	MIDGE_SKIP_WORKLOADS  if set, tests that run workloads are skipped.
//	MIDGE_REQUIRE_TOOLS   if set, a missing external program fails the test instead of skipping it.
package harness
