package conformance

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A raw connection sends only what the scenario says, and a PONG for each PING. It records every line that it receives,
// in order.

const (
	// chunkInterval spaces the pieces of a split write, so that the server reads
	// most of them one by one. No outcome depends on it.
	chunkInterval = 150 * time.Microsecond

	// longLineBytes is the length from which an outcome has a line's checksum instead of its text.
	longLineBytes = 400
)

// sendInChunks writes text in chunks of size bytes, or in a single write if size is 0.
func (c *client) sendInChunks(text string, size int) {
	if size == 0 {
		c.send(text)
		return
	}
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	pace := time.NewTicker(chunkInterval)
	defer pace.Stop()
	for chunk := range slices.Chunk([]byte(text), size) {
		c.sendLocked(string(chunk))
		<-pace.C
	}
}

// stopReading makes the connection a slow consumer: it stops reading for good.
func (c *client) stopReading() { c.paused.Store(true) }

// readRaw reads one protocol line, and adds it to the output together with any payload.
func (c *client) readRaw() error {
	line, err := c.reader.ReadString('\n')
	if c.paused.Load() {
		<-c.closing
		return net.ErrClosed
	}
	shown := ""
	if err == nil {
		shown, err = c.normalizeProtocolLine(line)
	} else if line != "" {
		shown = line + " (cut off)"
	}
	if shown != "" {
		c.reportEvent(kindWire, shortenLine(shown))
	}
	return err
}

// normalizeProtocolLine normalizes a protocol line for the step's outcome. It returns "" if the line is to be omitted.
func (c *client) normalizeProtocolLine(raw string) (shown string, err error) {
	shown = strings.TrimRight(raw, "\r\n")
	switch op, args, _ := strings.Cut(shown, " "); op {
	case "":
		shown += "(no operation)"
	case "PING":
		if !c.spec.Pings {
			c.send("PONG\r\n")
			return "", nil
		}
	case "INFO":
		shown = c.normalizeInfo([]byte(args))
	case "MSG", "HMSG":
		var payload string
		payload, err = c.describePayload(args)
		shown += payload
	}
	if !strings.HasSuffix(raw, "\r\n") {
		shown += " (bare LF)"
	}
	return shown, err
}

// normalizeInfo returns the INFO fields that the scenario selects, or two default flags if it selects none.
func (c *client) normalizeInfo(text []byte) string {
	var members map[string]any
	info := c.serverInfo()
	if json.Unmarshal(text, &members) != nil || json.Unmarshal(text, &info) != nil {
		return "INFO (not JSON)"
	}
	c.mu.Lock()
	c.info = info
	c.mu.Unlock()
	shown := "INFO"
	if len(c.spec.Info) > 0 {
		return shown + " " + canonicalJSON(selectPaths(members, c.spec.Info))
	}
	for _, flag := range []string{"connect_info", "ldm"} {
		if members[flag] == true {
			shown += " " + flag
		}
	}
	return shown
}

// describePayload reads a payload and returns it with a leading "|". Each CRLF in it also becomes "|".
func (c *client) describePayload(args string) (string, error) {
	size, err := strconv.ParseUint(args[strings.LastIndexByte(args, ' ')+1:], 10, 30)
	if err != nil {
		return " (bad size)", err
	}
	body := make([]byte, size+2)
	if _, err := io.ReadFull(c.reader, body); err != nil {
		return " (cut off)", err
	}
	text, ok := normalizePayload(body[:size]).(string)
	if !ok {
		text = string(body[:size])
	}
	text = "|" + strings.ReplaceAll(text, "\r\n", "|")
	if string(body[size:]) != "\r\n" {
		text += " (payload not followed by CRLF)"
	}
	return text, nil
}

func shortenLine(line string) string {
	if len(line) > longLineBytes {
		return fmt.Sprintf("%s... (%d bytes, sha256 %x)", line[:40], len(line), sha256.Sum256([]byte(line)))
	}
	return hideInboxes(line)
}

// sortDeliveries sorts the deliveries of one message to several subscriptions of a connection, because a server may
// send them in any order.
func sortDeliveries(lines []any) {
	sortAdjacentWithSameKey(lines, func(v any) string {
		head, payload, ok := strings.Cut(fmt.Sprint(v), "|")
		args := strings.Fields(head)
		if !ok || len(args) < 4 || (args[0] != "MSG" && args[0] != "HMSG") {
			return ""
		}
		return strings.Join(slices.Delete(args, 2, 3), " ") + "|" + payload // without the sid
	})
}
