package mqtt

// This file describes subscriptions and stored sessions for midge explain. It creates no stream.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/topic"
)

// The limits of one call to OfflineSubscriptions.
const (
	inspectTimeout      = 2 * time.Second
	maxInspectedFilters = 1000
)

// text returns the topic filter as the client wrote it.
func (f filter) text() string {
	text := topic.SubjectToFilter(f.subject)
	if f.isParent {
		text += "/#"
	}
	if f.group != "" {
		text = "$share/" + string(topic.AppendFromSubject(nil, []byte(f.group))) + "/" + text
	}
	return text
}

// ClientID returns the client ID as it was sent. The Name of the core.Conn is the ID without any secrets in it.
func (c *Conn) ClientID() string { return c.clientID }

// DescribeSubscription implements core.MQTTPeer.
func (c *Conn) DescribeSubscription(sub *core.Subscription) (topicFilter string, qos int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.subs[sub.SID()]; s != nil {
		return s.text(), int(s.QoS)
	}
	return topic.SubjectToFilter(sub.Subject()), 0 // SUBSCRIBE is still in progress
}

// OfflineSubscription is a subscription of a persistent session that has no connection.
type OfflineSubscription struct {
	ClientID string
	Filter   string
	QoS      int
	Subject  string // the filter as a subject
	Queue    string // the queue group of a shared subscription
	Matched  string // the inspected subject that the filter matches
}

// HasSessionStream reports whether MQTT is in use in the account, and its stream of sessions is reachable.
func (s *Server) HasSessionStream(acc *core.Account) bool {
	s.mu.Lock()
	a := s.accounts[acc]
	s.mu.Unlock()
	return a != nil && a.sessions.isReachable()
}

// CheckStreams returns an error if one of the account's streams is missing because JetStream has refused to create it.
func (s *Server) CheckStreams(acc *core.Account) error {
	a := s.account(acc)
	for _, st := range []*stream{a.sessions, a.messages, a.retained, a.qos2in, a.pubrels} {
		if err := st.createErr.Load(); err != nil && !st.isReachable() {
			return fmt.Errorf("%s: %w", st.name, *err)
		}
	}
	return nil
}

// OfflineSubscriptions returns the subscriptions of the account's disconnected sessions that match any of the subjects.
// It also reports whether the account has persistence. It blocks for up to inspectTimeout. After an error the list is
// incomplete, and persistence is true only if JetStream has responded.
func (s *Server) OfflineSubscriptions(acc *core.Account, subjects []string) (persistence bool, list []OfflineSubscription, err error) {
	if !s.settings.Load().Persistence {
		return false, nil, nil
	}
	defer func() {
		slices.SortFunc(list, func(x, y OfflineSubscription) int {
			return cmp.Or(cmp.Compare(x.ClientID, y.ClientID), cmp.Compare(x.Filter, y.Filter))
		})
	}()
	a, deadline := s.account(acc), time.Now().Add(inspectTimeout)
	for seq := uint64(1); time.Now().Before(deadline); {
		r, err := a.requestJetStreamAPI(nil, deadline, "STREAM.MSG.GET."+a.sessions.name, object{"seq": seq, "next_by_subj": a.sessions.prefix + "*"})
		switch {
		case isNoJetStream(err):
			return false, nil, nil
		case hasCode(err, codeStreamNotFound, codeNoMessage):
			return true, list, nil
		case err != nil || r.Message == nil:
			return seq > 1, list, err
		}
		if stored := a.decodeSession(r.Message); stored != nil && stored.isOffline() {
			if err := stored.replayLog(); err != nil && !errors.Is(err, errLogIncomplete) {
				return true, list, err
			}
			list = stored.appendMatchingFilters(list, subjects)
		}
		if len(list) > maxInspectedFilters {
			return true, list[:maxInspectedFilters], fmt.Errorf("more than %d filters match", maxInspectedFilters)
		}
		seq = r.Message.Seq + 1
	}
	return true, list, fmt.Errorf("reading all sessions takes more than %v", inspectTimeout)
}

// isOffline reports whether the session can be resumed, and has no connection on any server.
func (s *session) isOffline() bool {
	return s.isResumable() && !s.account.isServerRunning(s.Midge.Server)
}

func (s *session) appendMatchingFilters(list []OfflineSubscription, subjects []string) []OfflineSubscription {
	for key, o := range s.filters() {
		for _, f := range parseFilterKey(key).withParentFilter() {
			if i := slices.IndexFunc(subjects, func(subj string) bool { return subject.Matches(subj, f.subject) }); i >= 0 {
				list = append(list,
					OfflineSubscription{ClientID: s.ID, Filter: f.text(), QoS: int(o.QoS), Subject: f.subject, Queue: f.group, Matched: subjects[i]})
			}
		}
	}
	return list
}

// SessionLifetime returns how long the client's session outlasts its connection. Call it once the read loop has ended.
func (c *Conn) SessionLifetime() time.Duration {
	if c.session == nil {
		return 0
	}
	return c.session.lifetime()
}
