package jetstream_test

import (
	"bytes"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
)

// marks says which features of a pair change a message.
type marks int

const (
	byFirst marks = 1 << iota
	bySecond
	exceptSchedules       // the message is one that a schedule samples
	byNone          marks = 0
	byBoth                = byFirst | bySecond
)

type draft struct {
	subject string
	marks   marks
}

// bursts are the messages of a round. A burst consists of groups, which become batches if the pair has those.
var bursts = [][][]draft{
	{{{"s.a", byNone}, {"s.a", byNone}}},
	{{{"s.b", byFirst}, {"s.b", bySecond}}},
	{{{"s.c", byBoth}}, {{"s.c", byBoth}}},
	{{{"s.d", bySecond}, {"s.d", byFirst}}},
	{{{"s.f", byBoth}, {"s.e", byNone}}, {{"s.e", byBoth | exceptSchedules}}},
}

// repeated is the number of the second message on s.c, which conflicts with the first.
const repeated = 6

type message struct {
	*nats.Msg
	number int      // in its round, from 1
	ahead  []string // the subjects of the earlier messages of its burst
}

func (c *pairClient) newMessage(number int, subject string) *message {
	m := &message{Msg: nats.NewMsg(subject), number: number}
	m.Data = fmt.Append(nil, "m", number)
	for _, f := range c.pair {
		if f.markAll != nil {
			f.markAll(c, m)
		}
	}
	return m
}

// chooseDelay returns d in the first round. The timers of the second round do not run out.
func (c *pairClient) chooseDelay(d time.Duration) time.Duration {
	if c.rounds > 1 {
		return longDelay
	}
	return d
}

func (c *pairClient) publishRound(stage string, began time.Time) {
	c.roundBegan = began
	c.rounds++
	number := 0
	for i, burst := range bursts {
		groups := make([][]*message, len(burst))
		var ahead []string
		for j, group := range burst {
			for _, d := range group {
				number++
				m := c.newMessage(number, d.subject)
				m.ahead = ahead
				c.markMessage(m, d.marks)
				groups[j] = append(groups[j], m)
				ahead = append(ahead, d.subject)
			}
		}
		c.sendBurst(fmt.Sprint(stage, " burst", i), groups)
	}
}

func (c *pairClient) markMessage(m *message, by marks) {
	for i, f := range c.pair {
		isExcepted := by&exceptSchedules != 0 && f.allow["allow_msg_schedules"] != nil
		if f.mark != nil && by&(byFirst<<i) != 0 && !isExcepted {
			f.mark(c, m)
		}
	}
}

// publication is a single message or a batch.
type publication struct {
	messages []*message
	inbox    inbox
}

// sendBurst publishes messages, and notes their acknowledgements.
func (c *pairClient) sendBurst(key string, groups [][]*message) {
	var all []publication
	for _, group := range groups {
		all = append(all, c.preparePublications(group)...)
	}
	for i, p := range all {
		for j, m := range p.messages {
			if j > 0 && !c.setting.isTogether {
				time.Sleep(gap)
			}
			c.noteError(c.nc.PublishMsg(m.Msg))
		}
		if !c.setting.isTogether {
			c.noteAcks(fmt.Sprint(key, " #", i), p)
		}
	}
	if c.setting.isTogether {
		for i, p := range all {
			c.noteAcks(fmt.Sprint(key, " #", i), p)
		}
	}
}

// preparePublications makes a group one batch, or a publication for each message. Two kinds of batches take turns.
func (c *pairClient) preparePublications(group []*message) (all []publication) {
	var kinds []string
	for _, f := range c.pair {
		if f.batch != "" {
			kinds = append(kinds, f.batch)
		}
	}
	if kinds != nil {
		return []publication{c.prepareBatch(kinds[c.batches%len(kinds)], group)}
	}
	for _, m := range group {
		in := c.openInbox()
		m.Reply = in.prefix + "r"
		all = append(all, publication{[]*message{m}, in})
	}
	return all
}

// The operations in the reply subject of a fast batch's message. [ADR-50]
const (
	fastStart = iota
	fastAppend
	fastCommit
	fastEnd
)

// prepareBatch ends every third batch with a message that is not stored.
func (c *pairClient) prepareBatch(kind string, batch []*message) publication {
	c.batches++
	id, in := fmt.Sprint("b", c.batches), c.openInbox()
	commit, lastOperation := "1", fastCommit
	if c.batches%3 == 2 {
		commit, lastOperation = "eob", fastEnd
		batch = append(batch, &message{Msg: nats.NewMsg("s.a")})
	}
	for i, m := range batch {
		isLast := i == len(batch)-1
		if kind == "fast" {
			operation := min(i, fastAppend)
			if isLast {
				operation = lastOperation
			}
			m.Reply = fmt.Sprintf("%s%s.10.ok.%d.%d.$FI", in.prefix, id, i+1, operation)
			continue
		}
		m.Header.Set("Nats-Batch-Id", id)
		m.Header.Set("Nats-Batch-Sequence", fmt.Sprint(i+1))
		if isLast {
			m.Header.Set("Nats-Batch-Commit", commit)
			m.Reply = in.prefix + "r"
		}
	}
	return publication{batch, in}
}

// noteAcks waits for the final acknowledgement. Those before it, in a fast batch, have a type.
func (c *pairClient) noteAcks(key string, p publication) {
	var acks []object
	for _, m := range c.collect(p.inbox, func(m *nats.Msg) bool { return !bytes.Contains(m.Data, []byte(`"type"`)) }) {
		acks = append(acks, decode(m))
	}
	c.seen.add("ack", key, acks)
	time.Sleep(gap)
}
