package conformance

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/klauspost/compress/s2"
)

const headerVersion = "NATS/1.0"

// message is a MSG or an HMSG.
type message struct {
	sid, subject, reply string
	status              string // the status code and text in the header block's first line
	headers             []header
	data                []byte
}

type header struct{ key, value string }

// readMessage reads the headers and payload of a message, given the arguments of its control line.
func readMessage(r io.Reader, hasHeaders bool, args []string) (*message, error) {
	sizes := 1
	if hasHeaders {
		sizes = 2
	}
	names := len(args) - sizes
	if names != 2 && names != 3 {
		return nil, fmt.Errorf("%d arguments", len(args))
	}
	m := &message{subject: args[0], sid: args[1]}
	if names == 3 {
		m.reply = args[2]
	}
	total, err := strconv.Atoi(args[len(args)-1])
	if err != nil || total < 0 {
		return nil, errors.New("bad size")
	}
	body := make([]byte, total+2)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, err
	}
	if string(body[total:]) != "\r\n" {
		return nil, errors.New("payload not followed by CRLF")
	}
	m.data = body[:total]
	if !hasHeaders {
		return m, nil
	}
	size, err := strconv.Atoi(args[names])
	if err != nil || size < 0 || size > total {
		return nil, errors.New("bad header size")
	}
	m.data = body[size:total]
	return m, m.parseHeaders(string(body[:size]))
}

func (m *message) parseHeaders(block string) error {
	text, hasEnd := strings.CutSuffix(block, "\r\n\r\n")
	text, hasVersion := strings.CutPrefix(text, headerVersion)
	if !hasEnd || !hasVersion {
		return fmt.Errorf("bad header block %q", block)
	}
	lines := strings.Split(text, "\r\n")
	m.status = strings.TrimSpace(lines[0])
	for _, line := range lines[1:] {
		key, value, ok := strings.Cut(line, ":")
		if !ok {
			return fmt.Errorf("bad header %q", line)
		}
		m.headers = append(m.headers, header{key, strings.TrimSpace(value)})
	}
	return nil
}

// encoding returns the Content-Encoding.
func (m *message) encoding() string {
	for _, h := range m.headers {
		if strings.EqualFold(h.key, "Content-Encoding") {
			return h.value
		}
	}
	return ""
}

// decompressed returns the payload without its encoding.
func (m *message) decompressed() ([]byte, error) {
	switch m.encoding() {
	case "", "identity":
		return m.data, nil
	case "gzip":
		r, err := gzip.NewReader(bytes.NewReader(m.data))
		if err != nil {
			return nil, err
		}
		return io.ReadAll(r)
	case "snappy", "s2":
		return io.ReadAll(s2.NewReader(bytes.NewReader(m.data)))
	}
	return nil, fmt.Errorf("unknown Content-Encoding %q", m.encoding())
}

// headerBlock encodes name-value pairs as a header block, keeping their order and case.
func headerBlock(pairs [][2]string) string {
	if len(pairs) == 0 {
		return ""
	}
	lines := []string{headerVersion}
	for _, pair := range pairs {
		lines = append(lines, pair[0]+": "+pair[1])
	}
	return strings.Join(lines, "\r\n") + "\r\n\r\n"
}

func publishOp(subject, reply, headers, data string) string {
	if reply != "" {
		subject += " " + reply
	}
	if headers == "" {
		return fmt.Sprintf("PUB %s %d\r\n%s\r\n", subject, len(data), data)
	}
	return fmt.Sprintf("HPUB %s %d %d\r\n%s%s\r\n", subject, len(headers), len(headers)+len(data), headers, data)
}

func unsubscribeOp(sid string, maxMessages int) string {
	if maxMessages > 0 {
		return fmt.Sprintf("UNSUB %s %d\r\n", sid, maxMessages)
	}
	return "UNSUB " + sid + "\r\n"
}

// errorText returns the text of an -ERR without its quotes.
func errorText(args string) string { return strings.Trim(strings.TrimSpace(args), "'") }
