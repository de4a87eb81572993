// Package server_test tests whole servers from outside, through client libraries and raw sockets. A file's name begins
// with its topic:
//
//	bubble     a server and its client on fake time
//	client     what users of the client library rely on
//	embedded   programs that embed a server, in the style of those that use nats-server's Go packages
//	leafnode   hubs and spokes
//	links      routes, gateways and leafnodes, and their changes while servers run
//	model      random configurations against an oracle
//	mqtt       MQTT; the tests of its timers run on a fake clock, in package server
//	topology   random systems on a simulated network
//	websocket  WebSocket, as browsers and leafnodes use it
package server_test

import (
	"os"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

func TestMain(m *testing.M) {
	if program := programs[os.Getenv(programVariable)]; program != nil {
		program()
		return
	}
	harness.Main(m)
}
