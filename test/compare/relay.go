package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
)

const (
	relayVariable   = "MIDGE_COMPARE_RELAY" // holds a relay as JSON, and makes this program run as that relay
	relayBlockBytes = 256 << 10
)

// relay stands in for a server, and does only what no server can avoid: it reads blocks from a sender and writes them
// to its receivers. It never looks at the bytes. To know when a reply is due, it counts them.
type relay struct {
	Receivers    int
	BlockBytes   int // size of a read; 0 means relayBlockBytes
	RequestBytes int // size of a request; 0 if the sender gets no replies
	AwaitedBytes int // size of the first receiver's reply to a request, which the relay waits for before it replies
	ReplyBytes   int // size of the relay's own reply
}

// forward relays until the sender has no more to send.
func (r relay) forward(sender io.ReadWriter, receivers ...io.ReadWriter) error {
	block := make([]byte, cmp.Or(r.BlockBytes, relayBlockBytes))
	for unansweredBytes := 0; ; {
		n, err := sender.Read(block)
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		for _, receiver := range receivers {
			if _, err := receiver.Write(block[:n]); err != nil {
				return err
			}
		}
		if r.RequestBytes == 0 {
			continue
		}
		unansweredBytes += n
		requests := unansweredBytes / r.RequestBytes
		unansweredBytes %= r.RequestBytes
		if len(receivers) > 0 {
			if err := transferBytes(receivers[0].Read, block, requests*r.AwaitedBytes); err != nil {
				return err
			}
		}
		if err := transferBytes(sender.Write, block, requests*r.ReplyBytes); err != nil {
			return err
		}
	}
}

// transferBytes reads or writes exactly total bytes, reusing one block.
func transferBytes(readOrWrite func([]byte) (int, error), block []byte, total int) error {
	for total > 0 {
		n, err := readOrWrite(block[:min(total, len(block))])
		if err != nil {
			return err
		}
		total -= n
	}
	return nil
}

// runRelayIfAsked does not return in a process that startRelay has started.
func runRelayIfAsked() {
	if settings := os.Getenv(relayVariable); settings != "" {
		if runRelay(settings) != nil {
			os.Exit(1) // the load generator reports the closed socket
		}
		os.Exit(0)
	}
}

func runRelay(settings string) (err error) {
	const firstInherited = 3 // file descriptor
	var r relay
	if err := json.Unmarshal([]byte(settings), &r); err != nil {
		return err
	}
	sockets := make([]io.ReadWriter, 1+r.Receivers)
	for i := range sockets {
		sockets[i], err = openInheritedSocket(uintptr(firstInherited + i))
		if err != nil {
			return err
		}
	}
	fmt.Fprintln(os.Stdout) // tells startRelay that the relay is ready
	return r.forward(sockets[0], sockets[1:]...)
}

// startRelay starts a relay in a process of its own, as a server would have. The relay takes over the sockets to its
// receivers. startRelay returns the socket on which to send to it.
func (e *benchEnv) startRelay(r relay, receivers ...*net.TCPConn) (*net.TCPConn, error) {
	r.Receivers = len(receivers)
	settings, _ := json.Marshal(r) // a struct of integers always encodes
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	near, far, err := e.newSocketPair()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(e.ctx, program)
	cmd.Env, cmd.SysProcAttr = append(os.Environ(), relayVariable+"="+string(settings)), processAttributes()
	for _, socket := range append([]*net.TCPConn{far}, receivers...) {
		file, err := socket.File()
		if err := errors.Join(err, socket.Close()); err != nil {
			return nil, err
		}
		defer io.Closer(file).Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	ready, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	e.closers = append(e.closers, func() { _, _ = cmd.Process.Kill(), cmd.Wait() }) // it may have ended already
	_, err = ready.Read(make([]byte, 1))
	return near, err
}

// startRelayChain starts one relay for each hop. Each sends to the next, and the last to the given number of receivers.
func (e *benchEnv) startRelayChain(r relay, hops, receivers int) (sender *net.TCPConn, ends []*net.TCPConn, err error) {
	var next []*net.TCPConn
	for range receivers {
		near, far, err := e.newSocketPair()
		if err != nil {
			return nil, nil, err
		}
		ends, next = append(ends, near), append(next, far)
	}
	for range hops {
		sender, err = e.startRelay(r, next...)
		if err != nil {
			return nil, nil, err
		}
		next = []*net.TCPConn{sender}
	}
	return sender, ends, nil
}

// newSocketPair returns the two ends of a TCP connection over loopback.
func (e *benchEnv) newSocketPair() (near, far *net.TCPConn, err error) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return nil, nil, err
	}
	defer io.Closer(listener).Close()
	near, err = net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	if err != nil {
		return nil, nil, err
	}
	far, err = listener.AcceptTCP()
	if err != nil {
		return nil, nil, errors.Join(err, near.Close())
	}
	e.closers = append(e.closers, func() { _, _ = near.Close(), far.Close() }) // nothing is left to send
	return near, far, nil
}
