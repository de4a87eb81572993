package netx

import (
	"errors"
	"net"
	"testing"
)

// A closed listener refuses connections although a copy of its socket is still open, as in a
// child process. Accept reports the close, and no other error.
func TestClosedListenerStopsListening(t *testing.T) {
	first, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	copied, err := first.(*listener).File()
	if err != nil {
		t.Fatal(err)
	}
	defer copied.Close()
	accepted := make(chan error)
	go func() {
		_, err := first.Accept()
		accepted <- err
	}()
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-accepted; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept: %v, want %v", err, net.ErrClosed)
	}
	if nc, err := net.Dial("tcp", first.Addr().String()); err == nil {
		nc.Close()
		t.Error("the closed listener still takes connections")
	}
}
