package jetstream_test

import (
	"encoding/base64"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

func formatMessage(subject string, h nats.Header, data []byte) string {
	parts := []string{subject}
	for _, name := range slices.Sorted(maps.Keys(h)) {
		parts = append(parts, name+": "+strings.Join(h[name], ","))
	}
	return strings.Join(append(parts, string(data)), " | ")
}

// inspect notes the streams, their messages, the pull consumer, and what the subscriptions got since the last time.
func (c *pairClient) inspect(stage string) {
	time.Sleep(settleTime)
	for _, stream := range c.streams {
		c.inspectMessages(stage, stream)
		c.inspectState(stage, stream)
	}
	for _, f := range c.pair {
		if f.read != nil {
			f.read(c, stage)
		}
	}
	info := c.callAPI("CONSUMER.INFO."+c.target+".C", nil)
	delete(info, "config")
	c.seen.add("consumer", stage, info)
	for _, kind := range []string{"republished", "watched"} {
		for i, text := range c.takeHeard(kind) {
			c.seen.add(kind, fmt.Sprint(stage, " #", i), text)
		}
	}
}

func (c *pairClient) inspectMessages(stage, stream string) {
	const noMessageFound = 10037
	for seq, n := 0, 0; n < maxMessages; n++ {
		response := c.callAPI("STREAM.MSG.GET."+stream, object{"seq": seq + 1, "next_by_subj": ">"})
		m, ok := response["message"].(object)
		if !ok {
			if findNumber(response, "error", "err_code") != noMessageFound {
				c.seen.add("stored", stage+" "+stream, response)
			}
			return
		}
		seq = findNumber(m, "seq")
		var header nats.Header
		if text := c.decodeBytes(m["hdrs"]); len(text) > 0 {
			var err error
			header, err = nats.DecodeHeadersMsg(text)
			c.noteError(err)
		}
		text := formatMessage(fmt.Sprint(m["subject"]), header, c.decodeBytes(m["data"]))
		c.seen.add("stored", fmt.Sprint(stage, " ", stream, " #", seq), text)
	}
}

func (c *pairClient) decodeBytes(member any) []byte {
	text, _ := member.(string)
	data, err := base64.StdEncoding.DecodeString(text)
	c.noteError(err)
	return data
}

func (c *pairClient) inspectState(stage, stream string) {
	info := c.callAPI("STREAM.INFO."+stream, nil)
	if sources, ok := info["sources"].([]any); ok {
		info["sources"] = sources[0]
	}
	c.seen.add("state", stage+" "+stream,
		object{"state": info["state"], "mirror": info["mirror"], "sources": info["sources"], "error": info["error"]})
}

// aboutCopy matches the events about the consumers of mirrors and sources, which come and go with each interruption.
var aboutCopy = regexp.MustCompile(`JS_MIRROR_|JS_SRC_|CONSUMER\.CREATE\.SC? `)

// countEvents notes how often each advisory and metric of the whole run came.
func (c *pairClient) countEvents() {
	for _, kind := range []string{"advisory", "audit"} {
		counts := map[string]int{}
		for _, text := range c.takeHeard(kind) {
			if !aboutCopy.MatchString(text) {
				counts[mask(text)]++
			}
		}
		for _, text := range slices.Sorted(maps.Keys(counts)) {
			c.seen.add(kind, text, counts[text])
		}
	}
}

func (c *pairClient) takeHeard(kind string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	heard := c.heard[kind]
	delete(c.heard, kind)
	return heard
}
