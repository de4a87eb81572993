package main

// The workload of midge find. [I-20]

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/jetstream/api"
)

// errNoFind means that a server does not know STREAM.FIND.
var errNoFind = errors.New("the server cannot search streams")

// measureFind returns no figures for a server that cannot search.
func measureFind(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	if _, err := e.createStream(js, jetstream.StreamConfig{Name: streamName, Subjects: []string{"k.*"}, Duplicates: time.Second}); err != nil {
		return nil, err
	}
	if _, err := searchStream(js.Conn()); errors.Is(err, errNoFind) {
		return metricValues{}, nil
	}
	publish := func(prefix string, n int) (perSecond float64, err error) {
		began := time.Now()
		err = e.publishRaw(n, 4096, func(c *conn, i int) {
			block := fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: %s-%d\r\n\r\n", prefix, i)
			fmt.Fprintf(&c.queued, "HPUB k.%d "+ackInbox+" %d %d\r\n%s%s\r\n", i%100, len(block), len(block)+len(payload), block, payload)
		})
		return float64(n) / time.Since(began).Seconds(), err
	}
	if _, err := publish("order", n); err != nil {
		return nil, err
	}
	f, err := e.measureTasks(n, func() error {
		searched, err := searchStream(js.Conn())
		if err == nil && searched != uint64(n) {
			err = fmt.Errorf("searched %d of %d messages", searched, n)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	f[usualPublishRate], err = publish("usual", max(n/4, 1))
	if err != nil {
		return nil, err
	}
	var done atomic.Bool
	return f, runConcurrently(func() (err error) {
		defer done.Store(true)
		f[publishRate], err = publish("beside", max(n/4, 1))
		return err
	}, func() (err error) {
		for err == nil && !done.Load() {
			_, err = searchStream(js.Conn())
		}
		return err
	})
}

// searchStream searches the whole stream for an id that it lacks, and returns how many messages the server has read.
func searchStream(nc *nats.Conn) (searched uint64, err error) {
	const name = api.FindPrefix + streamName
	for q := (api.FindRequest{ID: "order-none"}); ; {
		body, err := json.Marshal(q)
		if err != nil {
			return 0, err
		}
		nonce := rand.Text()
		permit := new(api.MsgGetResponse)
		step := new(api.FindResponse)
		digest := nats.Header{api.PermitDigestHeader: {api.PermitDigest(nonce, name, body)}}
		if err := requestJSON(nc, &nats.Msg{Subject: api.Prefix + "STREAM.MSG.GET." + streamName, Header: digest}, permit); err != nil {
			return 0, err
		} else if permit.Error != nil {
			return 0, errNoFind
		}
		if err := requestJSON(nc, &nats.Msg{Subject: api.Prefix + name, Header: nats.Header{api.PermitNonceHeader: {nonce}}, Data: body}, step); err != nil {
			return 0, err
		} else if step.Error != nil {
			return 0, step.Error
		}
		searched, q.Before = searched+step.Searched, step.Next
		if step.Next == 0 {
			return searched, nil
		}
	}
}

func requestJSON(nc *nats.Conn, m *nats.Msg, into any) error {
	reply, err := nc.RequestMsg(m, stallTimeout)
	if err != nil {
		return err
	}
	return json.Unmarshal(reply.Data, into)
}
