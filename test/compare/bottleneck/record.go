package bottleneck

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// requestTimeout limits the length of a recording.
const requestTimeout = time.Hour

// Record returns the CPU samples that a program takes while run is running. addr is where it serves net/http/pprof.
func Record(addr string, run func() error) ([]Sample, error) {
	// The samples are taken only during a CPU profile, and only the trace says which goroutine each belongs to.
	endProfile, err := startRequest(addr, "profile")
	if err != nil {
		return nil, err
	}
	endTrace, err := startRequest(addr, "trace")
	if err != nil {
		_, profileErr := endProfile()
		return nil, errors.Join(err, profileErr)
	}
	runErr := run()
	trace, traceErr := endTrace()
	_, profileErr := endProfile()
	if err := errors.Join(runErr, traceErr, profileErr); err != nil {
		return nil, err
	}
	return parseTrace(trace)
}

// startRequest starts a profile that lasts until end is called. It does not use http.Client, which cannot end a request
// without losing the rest of the response. Closing only the sending half of the connection does that.
func startRequest(addr, profile string) (end func() ([]byte, error), err error) {
	c, err := net.DialTimeout("tcp", addr, time.Minute)
	if err != nil {
		return nil, err
	}
	_, err = fmt.Fprintf(c, "GET /debug/pprof/%s?seconds=%.0f HTTP/1.0\r\n\r\n", profile, requestTimeout.Seconds())
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	var body []byte
	read := make(chan error, 1)
	go func() {
		var err error
		body, err = readResponse(c)
		read <- err
	}()
	return func() ([]byte, error) {
		defer c.Close()
		err := errors.Join(c.(*net.TCPConn).CloseWrite(), c.SetReadDeadline(time.Now().Add(time.Minute)))
		if err := errors.Join(err, <-read); err != nil {
			return nil, fmt.Errorf("%s from %s: %w", profile, addr, err)
		}
		return body, nil
	}, nil
}

func readResponse(c net.Conn) ([]byte, error) {
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %.200q", response.Status, body)
	}
	return body, err
}
