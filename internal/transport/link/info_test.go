package link

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// ReadInfo returns either an INFO or an error for any first line that a dialed server sends, and does not read beyond
// that line. [L-3]
func FuzzFirstInfo(f *testing.F) {
	for _, s := range []string{"INFO {}\r\n", "INFO {\"client_id\":1} \r\n", "INFO {\r\n", "PING\r\n", "\n", "I", "INFO {\"cluster\":1}\r\n"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, said []byte) {
		ours, theirs := net.Pipe()
		done := make(chan struct{})
		go func() {
			defer close(done)
			_, _ = theirs.Write(said) // fails if the reader closes early
			_ = theirs.Close()
		}()
		info, err := ReadInfo(ours, time.Second)
		if (info == nil) == (err == nil) {
			t.Errorf("%q gives %v and %v", said, info, err)
		}
		if err := ours.Close(); err != nil && err != io.EOF {
			t.Error(err)
		}
		<-done
	})
}

// A server that gives up before it begins to compress is quoted, and not taken for a corrupt stream.
func TestUncompressedRefusalIsReported(t *testing.T) {
	ours, theirs := net.Pipe()
	defer ours.Close()
	go io.WriteString(theirs, "-ERR 'Authentication Timeout'\r\n")
	_, err := ReadInfo(NewConn(ours, Fast, Compression{}), time.Minute)
	if err == nil || !strings.Contains(err.Error(), "Authentication Timeout") {
		t.Errorf("got %v, want the server's error", err)
	}
}
