package netx

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"
)

const (
	v2Addresses = "\xc0\x00\x02\x01\x7f\x00\x00\x01\x13\x88\x10\x7e" // 192.0.2.1:5000 to 127.0.0.1:4222
	v2Header    = proxyV2Prefix + "\x21\x11\x00\x0c" + v2Addresses
)

// proxyHeaders maps each test header to the source address that it should yield: "" for none, or "error" if the header
// must be refused.
var proxyHeaders = map[string]string{
	"PROXY TCP4 192.0.2.1 127.0.0.1 5000 4222\r\n":          "192.0.2.1:5000",
	"PROXY TCP6 2001:db8::1 ::1 65535 4222\r\n":             "[2001:db8::1]:65535",
	"PROXY TCP6 ::ffff:192.0.2.1 ::1 5000 4222\r\n":         "192.0.2.1:5000",
	"PROXY UNKNOWN\r\n":                                     "",
	"PROXY UNKNOWN ::1 ::1 1 2\r\n":                         "",
	"PROXY TCP4 192.0.2.1 127.0.0.1 0 0\r\n":                "192.0.2.1:0",
	"PROXY TCP4 192.0.2.1 127.0.0.1 05000 4222\r\n":         "error",
	"PROXY TCP4 192.0.2.1 127.0.0.1 5000 04222\r\n":         "error",
	"PROXY TCP4 192.0.2.1 127.0.0.1 00 4222\r\n":            "error",
	"PROXY TCP4 192.0.2.1 127.0.0.1 +5000 4222\r\n":         "error",
	"PROXY TCP4 192.0.2.1 127.0.0.1  4222\r\n":              "error",
	"PROXY TCP4 192.0.02.1 127.0.0.1 5000 4222\r\n":         "error",
	"PROXY UNKNOWN\n":                                       "error",
	"PROXY \r\n":                                            "error",
	"PROXY TCP4 ::1 ::1 5000 4222\r\n":                      "error",
	"PROXY TCP6 fe80::1%eth0 ::1 5000 4222\r\n":             "error",
	"PROXY TCP4 192.0.2.1 127.0.0.1 65536 4222\r\n":         "error",
	"PROXY TCP4 192.0.2.1 example.com 5000 4222\r\n":        "error",
	"PROXY TCP4 192.0.2.1 127.0.0.1 5000\r\n":               "error",
	"PROXY UNKNOWN " + strings.Repeat("x", maxProxyV1Bytes): "error",

	v2Header: "192.0.2.1:5000",
	proxyV2Prefix + "\x21\x11\x01\x0f" + v2Addresses + "\x04\x01\x00" + strings.Repeat("\x00", 256): "192.0.2.1:5000",
	proxyV2Prefix + "\x21\x21\x00\x24" + strings.Repeat("\x20\x01", 16) + "\x13\x88\x10\x7e":        "[2001:2001:2001:2001:2001:2001:2001:2001]:5000",
	proxyV2Prefix + "\x20\x00\x00\x00":                               "",
	proxyV2Prefix + "\x20\x11\x00\x0c" + v2Addresses:                 "",
	proxyV2Prefix + "\x21\x00\x00\x00":                               "",
	proxyV2Prefix + "\x21\x12\x00\x0c" + v2Addresses:                 "",
	proxyV2Prefix + "\x21\x10\x00\x0c" + v2Addresses:                 "",
	proxyV2Prefix + "\x21\x22\x00\x24" + strings.Repeat("\x01", 36):  "",
	proxyV2Prefix + "\x21\x32\x00\xd8" + strings.Repeat("\x00", 216): "",
	proxyV2Prefix + "\x20\xff\x00\x00":                               "",
	proxyV2Prefix + "\x21\x41\x00\x0c" + v2Addresses:                 "error",
	proxyV2Prefix + "\x21\x13\x00\x0c" + v2Addresses:                 "error",
	proxyV2Prefix + "\x22\x11\x00\x0c" + v2Addresses:                 "error",
	proxyV2Prefix + "\x21\x21\x00\x0c" + v2Addresses:                 "error",
	proxyV2Prefix + "\x11\x11\x00\x0c" + v2Addresses:                 "error",
	proxyV2Prefix + "\x21\x11\xff\xff":                               "error",
}

// Headers are parsed however they are split, and end where they should. [V-20] [V-21]
func TestParseProxyHeader(t *testing.T) {
	for header, want := range proxyHeaders {
		source, n, err := parseProxyHeader([]byte(header + "PING\r\n"))
		if want == "error" {
			if err == nil || errors.Is(err, errShortHeader) {
				t.Errorf("%q is not refused: %v", header, err)
			}
			continue
		}
		if err != nil || n != len(header) || source.IsValid() != (want != "") || (want != "" && source.String() != want) {
			t.Errorf("%q: %v, %d bytes, %v; want %q", header, source, n, err, want)
		}
		for i := range len(header) {
			if _, _, err := parseProxyHeader([]byte(header[:i])); !errors.Is(err, errShortHeader) {
				t.Errorf("%q: %v", header[:i], err)
			}
		}
	}
	for _, other := range []string{"PI", "PUB", "CONNECT {}", "\x16", "\r\nPING"} {
		if _, n, err := parseProxyHeader([]byte(other)); n != 0 || err != nil {
			t.Errorf("%q: a header of %d bytes, %v", other, n, err)
		}
	}
}

func FuzzProxyHeader(f *testing.F) {
	for header := range proxyHeaders {
		f.Add([]byte(header))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		source, n, err := parseProxyHeader(b)
		if errors.Is(err, errShortHeader) && len(b) >= maxProxyV2Bytes {
			t.Fatalf("it waits for more than %d bytes", len(b))
		}
		if err != nil || n == 0 {
			return
		}
		if again, m, err := parseProxyHeader(b[:n:n]); again != source || m != n || err != nil {
			t.Fatalf("the header alone gives %v, %d, %v, not %v, %d", again, m, err, source, n)
		}
	})
}

// proxyPair returns both ends of a TCP connection.
func proxyPair(t *testing.T, trusted ...netip.Prefix) (*ProxyConn, net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	far, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	near, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { far.Close(); near.Close() })
	return NewProxyConn(near, trusted), far
}

// ReadHeader fails if the header is still incomplete at the timeout, but a later read resumes parsing the header.
// [V-21]
func TestProxyConnResumes(t *testing.T) {
	p, far := proxyPair(t)
	if _, err := io.WriteString(far, v2Header[:20]); err != nil {
		t.Fatal(err)
	}
	if err := p.ReadHeader(20 * time.Millisecond); !errors.As(err, new(ProxyError)) || !errors.Is(err, os.ErrDeadlineExceeded) || p.HeaderDone() {
		t.Fatalf("half a header: %v", err)
	}
	const rest = "PROXY UNKNOWN\r\n" // a second header is ordinary data
	if _, err := io.WriteString(far, v2Header[20:]+rest); err != nil {
		t.Fatal(err)
	}
	far.Close()
	peeked, _, err := PeekTLS(p, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(peeked); string(got) != rest || err != nil || peeked.RemoteAddr().String() != "192.0.2.1:5000" {
		t.Errorf("read %q from %v: %v", got, peeked.RemoteAddr(), err)
	}
	if canWrite && (NewTryWriter(p) == nil || NewTryWriter(peeked) == nil) {
		t.Error("publishers cannot write to the socket directly")
	}
}
