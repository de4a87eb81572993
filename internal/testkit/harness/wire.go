package harness

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

// Info holds the fields of the server's INFO that tests use. [P-4]
type Info struct {
	ID           string   `json:"server_id"`
	Name         string   `json:"server_name"`
	Version      string   `json:"version"`
	Host         string   `json:"host"`
	Port         int      `json:"port"`
	MaxPayload   int64    `json:"max_payload"`
	Headers      bool     `json:"headers"`
	AuthRequired bool     `json:"auth_required"`
	TLSRequired  bool     `json:"tls_required"`
	TLSAvailable bool     `json:"tls_available"`
	ClientID     uint64   `json:"client_id"`
	ClientIP     string   `json:"client_ip"`
	Nonce        string   `json:"nonce"`
	ConnectURLs  []string `json:"connect_urls"`
	LameDuck     bool     `json:"ldm"`
	ConnectInfo  bool     `json:"connect_info"`
	Account      string   `json:"remote_account"`
}

// Wire is a raw TCP connection on which a test speaks the NATS protocol directly, without a client library.
type Wire struct {
	net.Conn
	Info Info // the first INFO from the server
	r    *bufio.Reader
}

// OpenWire connects and reads the first INFO.
func OpenWire(t testing.TB, srv Server) *Wire {
	t.Helper()
	w := OpenWithoutReading(t, srv)
	w.Info = w.ReadInfo(t)
	return w
}

// OpenWithoutReading connects and reads nothing yet.
func OpenWithoutReading(t testing.TB, srv Server) *Wire {
	t.Helper()
	return dialWire(t, srv.Addr())
}

// OpenLeaf is OpenWire for the leafnode listener.
func OpenLeaf(t testing.TB, srv Server) *Wire {
	t.Helper()
	w := dialWire(t, srv.LeafAddr())
	w.Info = w.ReadInfo(t)
	return w
}

// OpenRoute is OpenWire for the cluster listener.
func OpenRoute(t testing.TB, srv Server) *Wire {
	t.Helper()
	w := dialWire(t, srv.ClusterAddr())
	w.Info = w.ReadInfo(t)
	return w
}

func dialWire(t testing.TB, addr string) *Wire {
	t.Helper()
	nc, err := dialAsClient(addr)
	if err != nil {
		t.Fatalf("dial: %v", err)
	}
	t.Cleanup(func() { nc.Close() })
	return &Wire{Conn: nc, r: bufio.NewReader(nc)}
}

// FirstResponse sends hello to a port and returns the first line after the INFO, or "" if the server closes without
// one.
func FirstResponse(t testing.TB, port net.Addr, hello string) string {
	t.Helper()
	w := dialWire(t, port.String())
	w.Send(t, hello)
	w.ReadInfo(t)
	line, ok := w.readAnyLine(t)
	if ok && line == "" {
		t.Errorf("an empty line is the response to %q", hello)
	}
	return line
}

// ReadInfo connects briefly to read a server's INFO. It waits until the server has closed that connection, so that no
// test counts it.
func ReadInfo(t testing.TB, srv Server) Info {
	t.Helper()
	w := OpenWire(t, srv)
	w.Close()
	AwaitCloseReason(t, srv, "", w.Info.ClientID)
	return w.Info
}

// Send writes text, replacing each "|" with CRLF. It does not fail the test if the server has closed the connection, so
// that the test can still read the server's last lines.
func (w *Wire) Send(t testing.TB, text string) {
	t.Helper()
	w.SendBytes(t, []byte(strings.ReplaceAll(text, "|", "\r\n")))
}

// SendBytes writes exactly these bytes.
func (w *Wire) SendBytes(t testing.TB, data []byte) {
	t.Helper()
	if err := w.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return // closed already
	}
	if _, err := w.Write(data); isTimeout(err) {
		t.Fatalf("the server took no more of %d bytes for %v", len(data), timeout)
	}
}

// ReadLine reads one line and strips its line ending. ok is false if the connection has closed. It skips PING, because
// the server sends its first one after about two seconds, wherever a test is by then.
func (w *Wire) ReadLine(t testing.TB) (line string, ok bool) {
	t.Helper()
	for {
		line, ok = w.readAnyLine(t)
		if !ok || line != "PING" {
			return line, ok
		}
	}
}

func (w *Wire) readAnyLine(t testing.TB) (line string, ok bool) {
	t.Helper()
	if err := w.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return "", false
	}
	line, err := w.r.ReadString('\n')
	if isTimeout(err) {
		t.Fatalf("nothing came for %v, only %q", timeout, line)
	}
	if err != nil {
		return line, false
	}
	return strings.TrimRight(line, "\r\n"), true
}

// ExpectLines reads lines and checks them. "INFO" stands for any INFO. A PING is skipped unless it is expected.
func (w *Wire) ExpectLines(t testing.TB, lines ...string) {
	t.Helper()
	for _, want := range lines {
		read := w.ReadLine
		if want == "PING" {
			read = w.readAnyLine
		}
		got, ok := read(t)
		if !ok {
			t.Fatalf("connection ended behind %q, want %q", got, want)
		}
		if got != want && !(want == "INFO" && strings.HasPrefix(got, "INFO {")) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

// ReadInfo reads an INFO.
func (w *Wire) ReadInfo(t testing.TB) Info {
	t.Helper()
	line, ok := w.ReadLine(t)
	rest, isInfo := strings.CutPrefix(line, "INFO ")
	if !ok || !isInfo {
		t.Fatalf("got %q, want INFO", line)
	}
	var info Info
	if err := json.Unmarshal([]byte(rest), &info); err != nil {
		t.Fatalf("INFO: %v in %s", err, rest)
	}
	return info
}

// ReadUntilClosed reads lines until the server closes; PING and INFO are left out.
func (w *Wire) ReadUntilClosed(t testing.TB) []string {
	t.Helper()
	var lines []string
	for {
		line, ok := w.ReadLine(t)
		if line != "" && !strings.HasPrefix(line, "INFO {") {
			lines = append(lines, line)
		}
		if !ok {
			return lines
		}
	}
}

// ExpectAlive checks that the connection still responds to a PING, and returns the lines that precede the PONG.
func (w *Wire) ExpectAlive(t testing.TB) []string {
	t.Helper()
	w.Send(t, "PING|")
	var lines []string
	for {
		line, ok := w.ReadLine(t)
		switch {
		case !ok:
			t.Fatalf("connection ended behind %q", lines)
		case line == "PONG":
			return lines
		case !strings.HasPrefix(line, "INFO {"):
			lines = append(lines, line)
		}
	}
}

// awaitReady connects to a server until that succeeds, and waits until the server has closed that connection. The ports
// file is not enough, because it is written before connections are accepted.
func awaitReady(t testing.TB, srv Server) {
	t.Helper()
	var port int
	WaitUntil(t, "the server accepts connections", func() bool {
		nc, err := net.DialTimeout("tcp", srv.Addr(), timeout)
		if err != nil {
			return false
		}
		port = nc.LocalAddr().(*net.TCPAddr).Port
		nc.Close()
		return true
	})
	WaitUntil(t, "the server has seen it go", func() bool {
		return slices.ContainsFunc(Connz(t, srv, "state=closed&limit=20000"), func(c ConnInfo) bool { return c.Port == port })
	})
}

// Drain discards input until the connection ends and returns the number of bytes.
func (w *Wire) Drain(t testing.TB) int64 {
	t.Helper()
	if err := w.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return 0
	}
	n, err := io.Copy(io.Discard, w.r)
	if isTimeout(err) {
		t.Fatalf("the connection did not end within %v", timeout)
	}
	return n
}

// Printable formats received bytes for a failure message, truncating long input.
func Printable(data []byte) string {
	const most = 200
	if len(data) > most {
		data = append(bytes.Clone(data[:most]), "..."...)
	}
	return strings.ToValidUTF8(string(data), "?")
}

func isTimeout(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}

// ReadBytes reads exactly n bytes.
func (w *Wire) ReadBytes(t testing.TB, n int) []byte {
	t.Helper()
	if err := w.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		t.Fatal(err)
	}
	data := make([]byte, n)
	if got, err := io.ReadFull(w.r, data); err != nil {
		t.Fatalf("read %d bytes, want %d: %v", got, n, err)
	}
	return data
}
