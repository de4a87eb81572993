package jetstream_test

import (
	"regexp"
	"slices"
)

// difference is a known difference from nats-server. A fault of midge gets no line.
type difference struct {
	reason string
	// Regular expressions for the name of the pair, the key, and the two values. An empty one matches all.
	pairs, keys, natsServer, midge string
	// isLasting is set if the servers hold other messages from then on, so that the rest of the run cannot be compared.
	isLasting bool
}

// Parts of the expressions.
const (
	absent     = `^$`
	schedules  = `(at|every|cron|sample|schedttl)`
	mirrors    = `(mirror|mirrorsame|promote)`
	purging    = `(rollup|rollupall|ttlmarkers|markers|remove|denydelete|` + schedules + `)` // markers and schedules roll up
	purges     = `\b` + purging + `\b`
	terminated = `^advisory \S+MSG_TERMINATED.*Unacknowledged message was deleted`
)

// both matches a pair of two features in either order.
func both(a, b string) string { return `^(` + a + `\+` + b + `|` + b + `\+` + a + `)$` }

var differences = []difference{
	// Advisories and metrics
	{reason: "CONSUMER.RESET has an audit advisory", keys: `^audit \S+CONSUMER\.RESET\.`, natsServer: absent},
	{
		reason: "sample_freq also applies with ack_policy: all",
		pairs:  `ackall`, keys: `^advisory \S+METRIC`, natsServer: absent,
	},
	{
		reason: "MSG_TERMINATED is published for each pending message that a limit, delete or rollup removes",
		pairs:  purges, keys: terminated,
	},

	// Consumers
	{
		reason: "ack_floor stays below the oldest unacknowledged message",
		pairs:  purges, keys: `^consumer .* \.ack_floor `,
	},
	{
		reason: "A removed message does not count toward max_ack_pending",
		pairs:  purges, keys: `^consumer .* \.num_ack_pending`,
	},
	{
		reason: "After a removal, the remaining unacknowledged messages are still redelivered",
		pairs:  both(purging, "backoff"), keys: `^delivered end |\.num_redelivered|MAX_DELIVERIES`, isLasting: true,
	},
	{
		reason: "A consumer gives up on a message when its last ack_wait ends",
		pairs:  `backoff`, keys: `^consumer .* \.num_ack_pending`,
	},
	{
		reason: "A consumer gives up on a message when its last ack_wait ends",
		pairs:  both("(maxmsgs|persubject)", "backoff"), keys: `^advisory \S+MAX_DELIVERIES|` + terminated,
	},
	{
		reason: "The delivered sequence may be that of a message that the filter skipped, or that was removed",
		pairs:  `filter|` + purges, keys: `^consumer .* \.delivered \.stream_seq`,
	},
	{
		reason: "nats-server counts one pending message too many after a rollup of all subjects",
		pairs:  both("rollupall", "filter"), keys: `^consumer first \.num_pending`, isLasting: true,
	},

	// Streams
	{
		reason: "Message IDs are remembered for the whole duplicate_window",
		pairs:  `dedup`, keys: `^ack end `, midge: `duplicate:true`, isLasting: true,
	},
	{
		reason: "A full stream accepts a message that replaces others",
		pairs:  `discardnew|discardsubject`, keys: `^ack `, natsServer: `err_code:10077`, isLasting: true,
	},
	{
		reason: "A rollup removes only the messages that it replaces",
		pairs:  both(purging, "maxmsgs"), keys: `^stored \w+ S #`, natsServer: absent, isLasting: true,
	},
	{reason: "A republished delete marker has Nats-Last-Sequence: 0", keys: `^republished `, midge: `Sequence: 0 \| Nats-Marker-Reason`},
	{
		reason: "Each schedule fires at its own time",
		pairs:  both("every", `(persubject|ttlmarkers)`), keys: `^watched later `,
	},
	{
		reason: "Deleting a message that is gone is refused with error 10043",
		pairs:  `rollupall|maxmsgs`, keys: `^ack change delete \.error `,
	},

	{
		reason: "The acknowledgement of a batch of counters has the last message's val",
		pairs:  both("counter", "atomic"), keys: `^ack `, midge: `val:`,
	},
	{
		reason: "Nothing expires in a sealed stream",
		pairs:  both(`(ttl|schedttl)`, "sealed"), keys: `^stored later S #`, natsServer: absent, isLasting: true,
	},

	// Mirrors and sources
	{
		reason: "A mirror that becomes an ordinary stream fires the schedules that are pending",
		pairs:  both(schedules, "promote"), keys: `^stored later SC #`, isLasting: true,
	},
	{
		reason: "Turning on allow_msg_ttl affects only later messages",
		pairs:  both("ttlmarkers", "promote"), keys: `^stored later SC #`, natsServer: absent, isLasting: true,
	},
	{
		reason: "Mirrors keep all headers",
		pairs:  both(`(atomic|expectsubject|expectlast)`, mirrors), keys: `^(stored|watched|delivered) `, midge: `Nats-(Batch|Expected)-`,
	},
	{
		reason: "While a mirror or source cannot store a message, lag counts the messages that wait",
		pairs:  `discard|sealed`, keys: `^state \w+ SC \.\w+ \.lag`,
	},
	{
		reason: "The mirrors of nats-server skip a message that discard_new_per_subject refuses",
		pairs:  both(mirrors, "discardsubject"), keys: `^stored first SC`, isLasting: true,
	},
	{
		reason: "A mirror or source reports error 10059 as soon as its origin is deleted",
		pairs:  `promote`, keys: `^state \w+ SC \.\w+ \.error `, natsServer: absent,
	},
	{
		reason: "The mirrors and sources of nats-server may get no messages for some seconds after a restart",
		pairs:  both(`(mirror|source)`, `(interest|workqueue)`), keys: `^(stored|state) end SC? `, isLasting: true,
	},

	// Restarts of nats-server
	{
		reason: "A sealed stream with schedules or counters still returns its messages",
		pairs:  both(`(counter|`+schedules+`)`, "sealed"), keys: `^stored quiet S `, isLasting: true,
	},
	{
		reason: "An interest stream keeps its unacknowledged messages",
		pairs:  both(`(markers|ttlmarkers|`+schedules+`)`, "interest"), keys: `^stored quiet S #`, natsServer: absent, isLasting: true,
	},
	{
		reason: "A message with Nats-TTL: never stays",
		pairs:  both("never", `(maxage|markers)`), keys: `^stored quiet S #`, natsServer: absent, midge: `never`, isLasting: true,
	},
}

func (d difference) matches(p pair, m mismatch) bool {
	for _, part := range [][2]string{{d.pairs, p.String()}, {d.keys, m.key}, {d.natsServer, m.want}, {d.midge, m.got}} {
		if !regexp.MustCompile(part[0]).MatchString(part[1]) {
			return false
		}
	}
	return true
}

// dropKnown returns the mismatches between nats-server and midge that no known difference explains.
func dropKnown(p pair, all []mismatch) (unknown []mismatch) {
	for _, m := range all {
		i := slices.IndexFunc(differences, func(d difference) bool { return d.matches(p, m) })
		if i < 0 {
			unknown = append(unknown, m)
		} else if differences[i].isLasting {
			break
		}
	}
	return unknown
}
