package server

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// pipeListener accepts the connections that are sent to it.
type pipeListener struct {
	conns chan net.Conn
	close func()
}

func (l *pipeListener) Accept() (net.Conn, error) {
	if nc, ok := <-l.conns; ok {
		return nc, nil
	}
	return nil, net.ErrClosed
}

func (l *pipeListener) Close() error   { l.close(); return nil }
func (l *pipeListener) Addr() net.Addr { return new(net.TCPAddr) }

func TestMonitoringResponseTimesOutOnlyWithoutProgress(t *testing.T) {
	const pageBytes, partBytes = 1 << 20, 64 << 10
	for name, c := range map[string]struct {
		buildTime, readPause time.Duration
		deadline             time.Duration // that the handler sets
		isCutOff             bool
	}{
		"page is slow to build":   {buildTime: 10 * httpStallTimeout},
		"client reads slowly":     {readPause: httpStallTimeout - time.Second},
		"client stops reading":    {readPause: 2*httpStallTimeout + time.Second, isCutOff: true},
		"handler sets a deadline": {readPause: time.Second, deadline: 5 * time.Second, isCutOff: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, err := NewServer(&Options{DontListen: true, NoLog: true, NoSigs: true})
				if err != nil {
					t.Fatal(err)
				}
				defer s.Shutdown()
				s.HandleHTTP("/large", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					if c.deadline > 0 {
						_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(c.deadline)) // the outcome shows a failure
					}
					<-time.After(c.buildTime)
					_, _ = w.Write(make([]byte, pageBytes)) // likewise
				}))
				conns := make(chan net.Conn)
				s.serveMonitoring(&pipeListener{conns, sync.OnceFunc(func() { close(conns) })}, "http", "", s.getOpts())
				defer s.stopMonitoring(httpStopTimeout)
				near, far := net.Pipe()
				defer near.Close()
				conns <- far

				if _, err := io.WriteString(near, "GET /large HTTP/1.1\r\nHost: midge\r\n\r\n"); err != nil {
					t.Fatal(err)
				}
				resp, err := http.ReadResponse(bufio.NewReader(near), nil)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				var received, n int64
				for ; err == nil; received += n {
					<-time.After(c.readPause)
					n, err = io.CopyN(io.Discard, resp.Body, partBytes)
				}
				if isComplete := errors.Is(err, io.EOF) && received == pageBytes; isComplete == c.isCutOff {
					t.Errorf("received %d of %d bytes, then: %v", received, pageBytes, err)
				}
			})
		})
	}
}
