// Package test runs servers for tests of programs that use NATS:
//
//	opts := test.DefaultTestOptions
//	opts.Port = -1
//	s := test.RunServer(&opts)
//	defer s.Shutdown()
//	nc, err := nats.Connect(s.ClientURL())
//
// Its functions do not take a testing.T. On failure they panic with a descriptive error.
package test
