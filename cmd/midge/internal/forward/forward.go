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

// Forwarder forwards connections, and knows where each has come from. The zero value is ready to use.
type Forwarder struct {
	clients sync.Map // the client's net.Addr, by the endpoints of the open connection to the target
}

// endpoints identifies a connection to a target. The source alone does not, because connections to different targets
// may share it.
type endpoints struct{ source, target string }

// ClientAddr takes a connection that a target has accepted and read from, and returns the address of the client that f
// forwards over it. It returns nil if that is not one of f's open connections.
func (f *Forwarder) ClientAddr(accepted net.Conn) net.Addr {
	client, _ := f.clients.Load(endpoints{accepted.RemoteAddr().String(), accepted.LocalAddr().String()})
	addr, _ := client.(net.Addr)
	return addr
}

// Serve forwards the connections that l accepts, trying the targets in order. When ctx is done, Serve closes l and all
// connections, and returns.
func (f *Forwarder) Serve(ctx context.Context, l net.Listener, targets []string) {
	var conns sync.WaitGroup
	defer conns.Wait()
	context.AfterFunc(ctx, func() { _ = l.Close() })
	for {
		client, err := l.Accept()
		if err == nil {
			conns.Go(func() { f.forwardConn(ctx, client, targets) })
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(acceptRetryDelay):
		}
	}
}

func (f *Forwarder) forwardConn(ctx context.Context, client net.Conn, targets []string) {
	defer client.Close()
	for _, target := range targets {
		if server, err := new(net.Dialer).DialContext(ctx, "tcp", target); err == nil {
			key := endpoints{server.LocalAddr().String(), server.RemoteAddr().String()}
			f.clients.Store(key, client.RemoteAddr())
			copyBothWays(ctx, client, server.(*net.TCPConn))
			f.clients.CompareAndDelete(key, client.RemoteAddr())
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
