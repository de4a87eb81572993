// Package server is midge as a library: it builds a server from options, and starts, reloads and stops it.
//
// A Go test that embeds nats-server only needs to change its import path:
//
//	srv, err := server.NewServer(&server.Options{Port: -1})
//	if err != nil { ... }
//	srv.Start()
//	defer srv.Shutdown()
//	if !srv.ReadyForConnections(5 * time.Second) { ... }
//	nc, err := nats.Connect(srv.ClientURL())
//
// With DontListen and InProcessConn no socket is opened at all, and the server works inside a testing/synctest
// bubble. Package test offers the shortest way to run a server in a test.
//
// Many types are aliases, so go doc lists their fields in other packages: option types in conf, and the types of
// monitoring pages in internal/monitor:
//
//	go doc github.com/midge-nats/midge/internal/monitor.ConnInfo
//
// NewServer opens no listeners and starts nothing; Start does that. Shutdown undoes Start, and waits for every
// goroutine.
package server
