package harness

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"
)

// clientLoadEnvVar names the environment variable that makes a test binary run the clients of a [ClientLoad] instead of
// tests. Its value holds their parameters.
const clientLoadEnvVar = "MIDGE_TEST_CLIENT_LOAD"

// ClientLoad describes a large number of clients that put load on a server. They run in a child process, so that their
// CPU time and file descriptors do not count against the test process.
type ClientLoad struct {
	Clients           int
	MessagesPerSecond int // per second from all clients together, each to another client
}

// Start connects all clients, each with a subscription, and returns when the server knows them.
// They stay until the test ends.
func (c ClientLoad) Start(t testing.TB, srv Server) {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program)
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%s %d %d", clientLoadEnvVar, srv.Addr(), c.Clients, c.MessagesPerSecond))
	cmd.Stderr = os.Stderr
	stay, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	said, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stay.Close()
		if err := cmd.Wait(); err != nil {
			t.Errorf("the client load ends with %v", err)
		}
	})
	if line, err := bufio.NewReader(said).ReadString('\n'); err != nil {
		t.Fatalf("%d clients do not connect: %q, %v", c.Clients, line, err)
	}
}

// runClientLoad is the main function of the child process that runs the clients. It returns when the test closes the
// child's standard input.
func runClientLoad(task string) error {
	var addr string
	var c ClientLoad
	if _, err := fmt.Sscan(task, &addr, &c.Clients, &c.MessagesPerSecond); err != nil {
		return err
	}
	conns := make([]net.Conn, c.Clients)
	for i := range conns {
		var err error
		conns[i], err = connectLoadClient(addr, i)
		if err != nil {
			return fmt.Errorf("client %d of the load: %w", i, err)
		}
	}
	fmt.Fprintln(os.Stdout, "connected")
	gone := make(chan struct{})
	go func() {
		io.Copy(io.Discard, os.Stdin) // stop on EOF or any error
		close(gone)
	}()
	return c.publishLoop(conns, gone)
}

// connectLoadClient connects a client, and responds to the server's PINGs until the connection closes.
func connectLoadClient(addr string, i int) (net.Conn, error) {
	nc, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return nil, err
	}
	if _, err := fmt.Fprintf(nc, "CONNECT {\"verbose\":false,\"lang\":\"go\",\"name\":\"crowd-%d\"}\r\nSUB crowd.%d 1\r\nPING\r\n", i, i); err != nil {
		return nil, err
	}
	var known sync.WaitGroup
	known.Add(1)
	const lineLength = 1 << 10 // buffer size; the longer INFO line is read in parts
	go func() {
		for r := bufio.NewReaderSize(nc, lineLength); ; {
			line, err := r.ReadSlice('\n')
			switch {
			case err != nil && err != bufio.ErrBufferFull:
				return
			case bytes.HasPrefix(line, []byte("PONG")):
				known.Done()
			case bytes.HasPrefix(line, []byte("PING")):
				if _, err := nc.Write([]byte("PONG\r\n")); err != nil {
					return
				}
			}
		}
	}()
	known.Wait()
	return nc, nil
}

// publishLoop sends messages from one client to the next until the test is over.
func (c ClientLoad) publishLoop(conns []net.Conn, gone <-chan struct{}) error {
	const ticks = 100 // publishing rounds per second
	tick := time.NewTicker(time.Second / ticks)
	defer tick.Stop()
	for n := 0; ; {
		select {
		case <-gone:
			return nil
		case <-tick.C:
		}
		for range c.MessagesPerSecond / ticks {
			n++
			if _, err := fmt.Fprintf(conns[n%len(conns)], "PUB crowd.%d 16\r\n0123456789abcdef\r\n", (n+1)%len(conns)); err != nil {
				return err
			}
		}
	}
}
