package jetstream_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	pairResponseTimeout = 4 * time.Second
	// maxMessages is more than a stream ever holds.
	maxMessages = 40
)

// pairClient uses one pair of features in one account. It notes errors as it notes any other result.
type pairClient struct {
	// Immutable after construction.
	pair    pair
	setting setting
	account int

	// Owned by the step that runs.
	nc            *nats.Conn
	seen          *outcome
	streams       []string
	origin        string // the stream that takes the publishes
	target        string // the stream that has the consumers
	isTransformed bool
	roundBegan    time.Time
	rounds        int
	batches       int

	// Guarded by mu.
	mu    sync.Mutex
	heard map[string][]string // what the subscriptions got, by kind
}

func newClient(p pair, s setting, account int) *pairClient {
	return &pairClient{pair: p, setting: s, account: account, seen: newOutcome(), origin: "S", target: "S", heard: map[string][]string{}}
}

// attach makes nc the client's connection.
func (c *pairClient) attach(nc *nats.Conn) {
	c.nc = nc
	for subject, handle := range map[string]nats.MsgHandler{
		"out.>":       func(m *nats.Msg) { c.hear("republished", formatMessage(m.Subject, m.Header, m.Data)) },
		"watch":       func(m *nats.Msg) { c.hear("watched", formatMessage(m.Subject, m.Header, m.Data)) },
		"$JS.EVENT.>": c.hearEvent,
	} {
		_, err := nc.Subscribe(subject, handle)
		c.noteError(err)
	}
	c.noteError(nc.Flush())
}

func (c *pairClient) noteError(err error) {
	if err != nil {
		c.seen.add("error", err.Error(), "seen")
	}
}

func (c *pairClient) hear(kind, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heard[kind] = append(c.heard[kind], text)
}

// unnoted are parts of the events that come from inspections and faults, and not from the features.
var unnoted = []string{".INFO.", ".MSG.GET.", ".LEADER.STEPDOWN.", "leader_elected", "quorum_lost"}

func (c *pairClient) hearEvent(m *nats.Msg) {
	if slices.ContainsFunc(unnoted, func(part string) bool { return bytes.Contains(m.Data, []byte(part)) }) {
		return
	}
	event := decode(m)
	if m.Subject == "$JS.EVENT.ADVISORY.API" {
		c.hear("audit", fmt.Sprint(event["subject"], " ", slices.Sorted(maps.Keys(event))))
		return
	}
	delete(event, "ack_time") // absent if it is 0, as it may be on fake time
	for member := range event {
		if incidental[member] {
			event[member] = "*"
		}
	}
	c.hear("advisory", fmt.Sprint(m.Subject, " ", event))
}

// decode returns the JSON object in a message, or else an object with the message's text.
func decode(m *nats.Msg) object {
	o := object{}
	if json.Unmarshal(m.Data, &o) != nil {
		o["text"] = formatMessage("", m.Header, m.Data)
	}
	return o
}

func (c *pairClient) encode(request object) []byte {
	if request == nil {
		return nil
	}
	text, err := json.Marshal(request)
	c.noteError(err)
	return text
}

// findNumber returns the number that a path of members leads to, or 0.
func findNumber(v any, path ...string) int {
	for _, member := range path {
		o, _ := v.(object)
		v = o[member]
	}
	n, _ := v.(float64)
	return int(n)
}

func (c *pairClient) callAPI(subject string, request object) object {
	response, err := c.nc.Request("$JS.API."+subject, c.encode(request), pairResponseTimeout)
	if err != nil {
		return object{"error": err.Error()}
	}
	return decode(response)
}

// inbox takes the responses to one request or batch, on any subject that begins with its prefix.
type inbox struct {
	prefix string
	sub    *nats.Subscription
}

func (c *pairClient) openInbox() inbox {
	prefix := nats.NewInbox() + "."
	sub, err := c.nc.SubscribeSync(prefix + ">")
	c.noteError(err)
	return inbox{prefix, sub}
}

// collect returns the responses up to the last one, or until none comes, and closes the inbox.
func (c *pairClient) collect(in inbox, isLast func(*nats.Msg) bool) (all []*nats.Msg) {
	defer func() { c.noteError(in.sub.Unsubscribe()) }()
	for {
		m, err := in.sub.NextMsg(pairResponseTimeout)
		if err != nil {
			return all
		}
		all = append(all, m)
		if isLast(m) {
			return all
		}
	}
}

// requestMany returns up to limit responses to an API request. A status is the last one.
func (c *pairClient) requestMany(subject string, request object, limit int) []*nats.Msg {
	in := c.openInbox()
	c.noteError(c.nc.PublishRequest("$JS.API."+subject, in.prefix+"r", c.encode(request)))
	return c.collect(in, func(m *nats.Msg) bool {
		limit--
		return limit == 0 || m.Header.Get("Status") != ""
	})
}

// storedAs returns the subject under which the origin stores a message.
func (c *pairClient) storedAs(subject string) string {
	if c.isTransformed {
		return "s.in." + strings.TrimPrefix(subject, "s.")
	}
	return subject
}

// createAll creates the streams and consumers. It creates none if the server refuses the pair's settings.
func (c *pairClient) createAll() {
	allow, limit := object{}, object{}
	for _, f := range c.pair {
		maps.Copy(allow, f.allow)
		maps.Copy(limit, f.limit)
	}
	config := merge(object{"subjects": []string{"s.>"}}, allow)
	if !c.pair.readsCopy() {
		maps.Copy(config, limit)
		c.isTransformed = limit["subject_transform"] != nil
	}
	if !c.createStream("S", "S", config) {
		return
	}
	for _, f := range c.pair {
		if f.copy != "" {
			c.createCopy(f, merge(allow, limit))
		}
	}
	config = object{"durable_name": "C", "ack_policy": "explicit", "ack_wait": 10 * time.Minute, "sample_freq": "100"}
	for _, f := range c.pair {
		if f.consumer != nil {
			f.consumer(c, config)
		}
	}
	c.createConsumer("C", config)
	if limit["retention"] == nil {
		c.createConsumer("W", object{"durable_name": "W", "ack_policy": "none", "deliver_subject": "watch"})
	}
}

// createCopy creates a mirror or source of the latest stream. A target gets the settings, unless the server refuses
// them.
func (c *pairClient) createCopy(f feature, settings object) {
	from := c.streams[len(c.streams)-1]
	name := from + "C"
	link := object{"mirror": object{"name": from}}
	if f.copy == "source" {
		link = object{"sources": []object{{"name": from}}}
	}
	if f.isTarget {
		c.target = name
		if c.createStream(name, name, merge(link, settings)) {
			return
		}
	}
	c.createStream(name+" plain", name, link)
}

func (c *pairClient) createStream(key, name string, config object) bool {
	config = merge(config, object{"name": name, "storage": c.setting.storage, "num_replicas": c.setting.replicas})
	response := c.callAPI("STREAM.CREATE."+name, config)
	c.seen.add("config", "create "+key, object{"config": response["config"], "error": response["error"]})
	if response["error"] != nil {
		return false
	}
	c.streams = append(c.streams, name)
	return true
}

func (c *pairClient) createConsumer(name string, config object) {
	response := c.callAPI("CONSUMER.CREATE."+c.target+"."+name, object{"stream_name": c.target, "config": config})
	c.seen.add("config", "create "+name, object{"config": response["config"], "error": response["error"]})
}

func (c *pairClient) updateTarget(key string, change object) {
	config, _ := c.callAPI("STREAM.INFO."+c.target, nil)["config"].(object)
	response := c.callAPI("STREAM.UPDATE."+c.target, merge(config, change))
	c.seen.add("config", "change "+key, object{"config": response["config"], "error": response["error"]})
}

func (c *pairClient) applyChanges() {
	for _, f := range c.pair {
		if f.change != nil {
			f.change(c)
			time.Sleep(5 * gap)
		}
	}
}

// consume pulls a message for each of the acknowledgements. An empty one leaves its message pending.
func (c *pairClient) consume(stage string, acks ...string) {
	request := object{"batch": len(acks), "expires": 10 * gap}
	for _, f := range c.pair {
		maps.Copy(request, f.pull)
	}
	for i, m := range c.requestMany("CONSUMER.MSG.NEXT."+c.target+".C", request, len(acks)) {
		key := fmt.Sprint(stage, " #", i)
		if m.Reply == "" {
			c.seen.add("delivered", key, formatMessage("status", m.Header, m.Data))
			continue
		}
		c.seen.add("delivered", key, m.Reply+" "+formatMessage(m.Subject, m.Header, m.Data))
		if acks[i] == "" {
			continue
		}
		_, err := c.nc.Request(m.Reply, []byte(acks[i]), pairResponseTimeout)
		if err != nil {
			c.seen.add("delivered", key+" "+acks[i], err)
		}
	}
}
