package jetstream_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// object is a JSON object.
type object = map[string]any

// feature is a row of the table of features. Each field but the name is optional.
type feature struct {
	name string

	allow    object // stream settings that the publisher needs
	limit    object // other stream settings; with isTarget they go to the copy alone
	replaces bool   // a message may remove one that was stored just before it

	mark    func(*pairClient, *message) // changes some of the messages
	markAll func(*pairClient, *message)
	batch   string // "atomic" or "fast"

	copy     string // "mirror" or "source"
	isTarget bool   // the copy gets the other feature's settings, and the consumers

	consumer func(c *pairClient, config object) // changes the settings of the pull consumer
	pull     object                             // further members of its requests

	change func(*pairClient)                 // runs at changeTime
	read   func(c *pairClient, stage string) // adds to each inspection
}

var (
	allowTTL       = object{"allow_msg_ttl": true}
	allowRollups   = object{"allow_rollup_hdrs": true}
	allowSchedules = object{"allow_msg_schedules": true}
)

var features = []feature{
	{name: "ttl", allow: allowTTL, mark: setTTL},
	{name: "never", allow: allowTTL, mark: setHeaders("Nats-TTL", "never")},
	{name: "markers", limit: object{"allow_msg_ttl": true, "subject_delete_marker_ttl": markerTTL, "max_age": maxAge}},
	{
		name: "ttlmarkers", allow: allowTTL, mark: setTTL, replaces: true,
		limit: object{"subject_delete_marker_ttl": markerTTL, "max_msgs_per_subject": 1},
	},
	{name: "maxage", limit: object{"max_age": maxAge}},
	{name: "rollup", allow: allowRollups, mark: setHeaders("Nats-Rollup", "sub"), replaces: true},
	{name: "rollupall", allow: allowRollups, mark: rollUpAll, replaces: true},
	{name: "at", allow: allowSchedules, mark: scheduleOnce, replaces: true},
	{name: "every", allow: allowSchedules, mark: scheduleEvery, change: (*pairClient).cancelSchedules, replaces: true},
	{name: "cron", allow: allowSchedules, mark: scheduleCron, replaces: true},
	{name: "sample", allow: allowSchedules, mark: scheduleSample, replaces: true},
	{name: "schedttl", allow: merge(allowSchedules, allowTTL), mark: scheduleWithTTL, replaces: true},
	{name: "counter", allow: object{"allow_msg_counter": true}, markAll: increment},
	{name: "atomic", allow: object{"allow_atomic": true}, batch: "atomic"},
	{name: "fast", allow: object{"allow_batched": true}, batch: "fast"},
	{name: "dedup", mark: setID},
	{name: "expectsubject", mark: expectSubjectSequence},
	{name: "expectlast", mark: expectSequence},
	{name: "republish", limit: object{"republish": object{"src": "s.>", "dest": "out.>"}}},
	{name: "republishheaders", limit: object{"republish": object{"src": "s.>", "dest": "out.>", "headers_only": true}}},
	{name: "transform", limit: object{"subject_transform": object{"src": "s.*", "dest": "s.in.{{wildcard(1)}}"}}},
	{name: "mirror", copy: "mirror"},
	{name: "mirrorsame", copy: "mirror", isTarget: true},
	{name: "source", copy: "source"},
	{name: "sourcesame", copy: "source", isTarget: true},
	{name: "promote", copy: "mirror", isTarget: true, change: (*pairClient).promoteMirror},
	{name: "persubject", limit: object{"max_msgs_per_subject": 1}, replaces: true},
	{name: "discardsubject", limit: object{"max_msgs_per_subject": 1, "discard": "new", "discard_new_per_subject": true}},
	{name: "maxmsgs", limit: object{"max_msgs": 4}},
	{name: "discardnew", limit: object{"max_msgs": 6, "discard": "new"}},
	{name: "interest", limit: object{"retention": "interest"}},
	{name: "workqueue", limit: object{"retention": "workqueue"}},
	{name: "sealed", change: func(c *pairClient) { c.updateTarget("seal", object{"sealed": true}) }},
	{name: "denydelete", limit: object{"deny_delete": true}, change: (*pairClient).removeMessages},
	{name: "denypurge", limit: object{"deny_purge": true}, change: (*pairClient).removeMessages},
	{name: "remove", change: (*pairClient).removeMessages},
	{name: "compression", limit: object{"compression": "s2"}},
	{name: "direct", limit: object{"allow_direct": true}, read: (*pairClient).getDirectly},
	{name: "pause", consumer: func(_ *pairClient, config object) { config["pause_until"] = time.Now().Add(pauseTime).UTC() }},
	{
		name: "pinned", pull: object{"group": "g"},
		consumer: configure(object{"priority_policy": "pinned_client", "priority_groups": []string{"g"}, "priority_timeout": pinTime}),
	},
	{
		name: "overflow", pull: object{"group": "g", "min_pending": 3},
		consumer: configure(object{"priority_policy": "overflow", "priority_groups": []string{"g"}}),
	},
	{name: "reset", change: (*pairClient).resetConsumer},
	{name: "backoff", consumer: configure(object{"backoff": []time.Duration{backoff, backoff}, "max_deliver": 2})},
	{name: "filter", consumer: func(c *pairClient, config object) {
		config["filter_subjects"] = []string{c.storedAs("s.b"), c.storedAs("s.c"), c.storedAs("s.d")}
	}},
	{name: "ackall", consumer: configure(object{"ack_policy": "all"})},
	{name: "maxpending", consumer: configure(object{"max_ack_pending": 2})},
	{name: "headersonly", consumer: configure(object{"headers_only": true})},
}

// pair is two features, or one alone.
type pair []feature

// listPairs returns each feature alone, and with each later one.
func listPairs() (all []pair) {
	for i, a := range features {
		all = append(all, pair{a})
		for _, b := range features[i+1:] {
			all = append(all, pair{a, b})
		}
	}
	return all
}

func (p pair) String() string {
	var names []string
	for _, f := range p {
		names = append(names, f.name)
	}
	return strings.Join(names, "+")
}

func (p pair) readsCopy() bool {
	return slices.ContainsFunc(p, func(f feature) bool { return f.isTarget })
}

// merge returns a new object with the members of all. Later ones take precedence.
func merge(all ...object) object {
	merged := object{}
	for _, o := range all {
		maps.Copy(merged, o)
	}
	return merged
}

func configure(settings object) func(*pairClient, object) {
	return func(_ *pairClient, config object) { maps.Copy(config, settings) }
}

func setHeaders(name, value string) func(*pairClient, *message) {
	return func(_ *pairClient, m *message) { m.Header.Set(name, value) }
}

func setTTL(c *pairClient, m *message) { m.Header.Set("Nats-TTL", c.chooseDelay(messageTTL).String()) }

// rollUpAll leaves the later messages alone, so that the stream ends with more than one.
func rollUpAll(_ *pairClient, m *message) {
	if m.number <= repeated {
		m.Header.Set("Nats-Rollup", "all")
	}
}

func increment(_ *pairClient, m *message) {
	m.Header.Set("Nats-Incr", fmt.Sprint("+", m.number))
	m.Data = nil
}

func setID(_ *pairClient, m *message) {
	id := m.number
	if m.number == repeated {
		id--
	}
	m.Header.Set("Nats-Msg-Id", fmt.Sprint("id", id))
}

func (c *pairClient) lastSequence() int {
	return findNumber(c.callAPI("STREAM.INFO."+c.origin, nil), "state", "last_seq")
}

// expectSequence assumes that the messages ahead of m will be stored.
func expectSequence(c *pairClient, m *message) {
	m.Header.Set("Nats-Expected-Stream", c.origin)
	m.Header.Set("Nats-Expected-Last-Sequence", fmt.Sprint(c.lastSequence()+len(m.ahead)))
}

// expectSubjectSequence does the same, but the repeated message expects what the one ahead of it does.
func expectSubjectSequence(c *pairClient, m *message) {
	last := findNumber(c.callAPI("STREAM.MSG.GET."+c.origin, object{"last_by_subj": c.storedAs(m.Subject)}), "message", "seq")
	i := slices.Index(m.ahead, m.Subject)
	if i >= 0 && m.number != repeated {
		last = c.lastSequence() + i + 1
	}
	m.Header.Set("Nats-Expected-Last-Subject-Sequence", fmt.Sprint(last))
}

func (m *message) schedule(pattern string) {
	m.Header.Set("Nats-Schedule", pattern)
	m.Header.Set("Nats-Schedule-Target", "s.t")
}

// scheduleOnce makes the schedules due in the order of their messages, or all at once if those are sent together.
func scheduleOnce(c *pairClient, m *message) {
	due := c.roundBegan.Add(c.chooseDelay(atDelay))
	if !c.setting.isTogether {
		due = due.Add(time.Duration(slices.Index([]string{"s.b", "s.c", "s.d", "s.f"}, m.Subject)) * scheduleGap)
	}
	m.schedule("@at " + due.UTC().Format(time.RFC3339Nano))
}

func scheduleEvery(c *pairClient, m *message) {
	m.schedule("@every " + c.chooseDelay(everyDelay).String())
}

// scheduleCron uses one subject, because nats-server fires the schedules of one second in any order.
func scheduleCron(c *pairClient, m *message) {
	if m.Subject == "s.c" {
		m.schedule(fmt.Sprintf("%d * * * * *", c.roundBegan.Add(c.chooseDelay(cronDelay)).Second()))
	}
}

func scheduleSample(c *pairClient, m *message) {
	scheduleOnce(c, m)
	m.Header.Set("Nats-Schedule-Source", c.storedAs("s.e"))
}

func scheduleWithTTL(c *pairClient, m *message) {
	scheduleOnce(c, m)
	m.Header.Set("Nats-Schedule-TTL", firedTTL.String())
	m.Header.Set("Nats-Schedule-Rollup", "sub")
}

// cancelSchedules cancels all schedules. A new one follows the cancellation of its predecessor.
func (c *pairClient) cancelSchedules() {
	cancel := func(subject string) *message {
		m := c.newMessage(20, "s.x")
		m.Header.Set("Nats-Scheduler", c.storedAs(subject))
		m.Header.Set("Nats-Schedule-Next", "purge")
		return m
	}
	successor := c.newMessage(21, "s.b")
	successor.schedule("@every " + longDelay.String())
	c.sendBurst("change cancel", [][]*message{{cancel("s.b")}, {successor}, {cancel("s.c"), cancel("s.d")}, {cancel("s.f")}})
}

func (c *pairClient) removeMessages() {
	c.seen.add("ack", "change delete", c.callAPI("STREAM.MSG.DELETE."+c.target, object{"seq": 2}))
	c.seen.add("ack", "change purge", c.callAPI("STREAM.PURGE."+c.target, object{"filter": c.storedAs("s.c")}))
}

func (c *pairClient) resetConsumer() {
	c.seen.add("consumer", "change reset", c.callAPI("CONSUMER.RESET."+c.target+".C", object{"seq": 2}))
}

func (c *pairClient) promoteMirror() {
	c.seen.add("ack", "change delete origin", c.callAPI("STREAM.DELETE.S", nil))
	c.streams = c.streams[1:]
	change := object{"mirror": nil, "subjects": []string{"s.>"}}
	for _, f := range c.pair {
		maps.Copy(change, f.allow)
	}
	c.updateTarget("promote", change)
	c.origin = c.target
}

func (c *pairClient) getDirectly(stage string) {
	for i, get := range []struct {
		request   object
		responses int
	}{
		{object{"last_by_subj": c.storedAs("s.c")}, 1},
		{object{"seq": 1, "next_by_subj": "s.>", "batch": maxMessages}, maxMessages},
		{object{"multi_last": []string{"s.>"}}, maxMessages},
	} {
		for j, m := range c.requestMany("DIRECT.GET."+c.target, get.request, get.responses) {
			if len(c.streams) > 1 {
				m.Header.Del("Nats-Stream") // a mirror may respond for its origin
			}
			c.seen.add("direct", fmt.Sprint(stage, " get", i, " #", j), formatMessage("", m.Header, m.Data))
		}
	}
}
