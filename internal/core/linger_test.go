package core

import (
	"net"
	"testing"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// silentMQTTPeer makes a connection an MQTT client that gets no DISCONNECT.
type silentMQTTPeer struct{ MQTTPeer }

func (silentMQTTPeer) DisconnectPacket(protocol.CloseReason) []byte { return nil }

// A socket over the limit does not linger, and one that has ended makes space for the next.
func TestLingeringSocketsAreLimited(t *testing.T) {
	b := newBench(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	closeClient := func() (*Conn, net.Conn) {
		client, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		socket, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		c := b.broker.NewConn(socket, KindClient, new(fakePeer))
		c.mqtt, c.inputEnded = silentMQTTPeer{}, make(chan struct{})
		c.lastRead.Store(c.lastRead.Load() + 1) // the client has sent something
		c.closeFromReadLoop(protocol.AuthenticationFailure)
		return c, client
	}
	b.broker.numLingering.Store(maxLingeringSockets - 1)
	for range 2 {
		last, client := closeClient()
		excess, _ := closeClient()
		if last.linger == nil || excess.linger != nil {
			t.Fatalf("the last socket lingers: %v; the one over the limit: %v", last.linger != nil, excess.linger != nil)
		}
		last.closeSocket(protocol.AuthenticationFailure)
		excess.closeSocket(protocol.AuthenticationFailure)
		if excess.Transport().SetDeadline(time.Time{}) == nil {
			t.Error("the socket over the limit is still open")
		}
		client.Close()
		b.group.Wait()
	}
}
