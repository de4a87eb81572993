// Package forward passes TCP connections on to the first of several addresses that accepts them.
//
// A process in a container cannot know which host ports its own ports are mapped to, so its servers cannot tell clients
// where the other servers are. midge dev puts a forwarder on each public port instead: a client that knows one port
// still reaches the cluster when that port's server is down.
package forward

import (
	"context"
	"io"
	"net"
	"sync"
	"time"
)

// acceptRetryDelay is the pause after an error of Accept, such as a lack of file descriptors.
const acceptRetryDelay = 50 * time.Millisecond

// Serve forwards the connections that l accepts, trying the targets in order. When ctx is done, Serve closes l and all
// connections, and returns.
func Serve(ctx context.Context, l net.Listener, targets []string) {
	var conns sync.WaitGroup
	defer conns.Wait()
	context.AfterFunc(ctx, func() { _ = l.Close() })
	for {
		client, err := l.Accept()
		if err == nil {
			conns.Go(func() { forwardConn(ctx, client, targets) })
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(acceptRetryDelay):
		}
	}
}

func forwardConn(ctx context.Context, client net.Conn, targets []string) {
	defer client.Close()
	for _, target := range targets {
		if server, err := new(net.Dialer).DialContext(ctx, "tcp", target); err == nil {
			copyBothWays(ctx, client, server.(*net.TCPConn))
			return
		}
	}
}

// copyBothWays copies until the server closes its connection or ctx is done. It ignores errors, because both sides
// notice a closed connection themselves.
func copyBothWays(ctx context.Context, client net.Conn, server *net.TCPConn) {
	closeBoth := func() { _, _ = client.Close(), server.Close() }
	defer context.AfterFunc(ctx, closeBoth)()
	var upstream sync.WaitGroup
	upstream.Go(func() {
		_, _ = io.Copy(server, client)
		_ = server.CloseWrite() // the server must still be able to read the client's last bytes, and to respond
	})
	_, _ = io.Copy(client, server)
	closeBoth()
	upstream.Wait()
}
