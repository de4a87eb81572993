package monitor

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// defaultPageLimit is the maximum number of entries that /connz and /subsz list if the request sets no limit.
const defaultPageLimit = 1024

// ConnzOptions are the parameters of /connz. The JSON keys are used when the page is requested through the system
// account instead of over HTTP. [M-3]
type ConnzOptions struct {
	Sort       string `json:"sort"`
	Auth       bool   `json:"auth"` // include each connection's user, account and JWT
	Subs       bool   `json:"subscriptions"`
	SubsDetail bool   `json:"subscriptions_detail"`
	Offset     int    `json:"offset"`
	Limit      int    `json:"limit"`
	CID        uint64 `json:"cid"`
	MQTTClient string `json:"mqtt_client"` // client ID
	State      int    `json:"state"`       // StateOpen, StateClosed or StateAll
	User       string `json:"user"`
	Account    string `json:"acc"`
	Subject    string `json:"filter_subject"` // only connections with a subscription that overlaps this subject
}

// Values of ConnzOptions.State, which selects open connections, closed connections or both.
const (
	StateOpen = iota
	StateClosed
	StateAll
)

// Connz is the response of /connz, which lists connections.
type Connz struct {
	ID       string      `json:"server_id"`
	Now      time.Time   `json:"now"`
	NumConns int         `json:"num_connections"` // connections in this response
	Total    int         `json:"total"`           // matching connections, before Offset and Limit apply
	Offset   int         `json:"offset"`
	Limit    int         `json:"limit"`
	Conns    []*ConnInfo `json:"connections"`
}

// Connz lists the connections that o selects. It returns an error if the options are invalid.
func (m *Monitor) Connz(o ConnzOptions) (*Connz, error) {
	less, err := connComparator(o.Sort, o.State)
	if err != nil {
		return nil, err
	}
	if o.Subject != "" && o.Account == "" {
		return nil, errors.New("filter by subject only valid with account filtering")
	}
	if o.Limit <= 0 {
		o.Limit = defaultPageLimit
	}
	o.Offset = max(o.Offset, 0)
	now := time.Now()
	z := &Connz{ID: m.Info().ServerID, Now: now.UTC(), Offset: o.Offset, Limit: o.Limit, Conns: []*ConnInfo{}}
	list := newTopConns(o.Offset+o.Limit, func(a, b *connEntry) int { return cmp.Or(less(a, b), cmp.Compare(a.Cid, b.Cid)) })
	if o.State != StateClosed {
		var ci connEntry
		m.Broker.EachConn(func(c *core.Conn) bool {
			if _, closed := c.Closed(); !closed && isListedInConnz(c.Kind()) {
				ci = newConnEntry(c)
				if o.matches(&ci) {
					list.add(&ci)
					if o.Sort == "rtt" {
						measureRTT(c)
					}
				}
			}
			return true
		})
	}
	if o.State != StateOpen {
		for _, ci := range m.closedConns.all() {
			if o.matches(ci) {
				list.add(ci)
			}
		}
	}
	for _, c := range list.sortedFrom(o.Offset) {
		if c.conn != nil {
			c.fillDetails(now, o.Subs || o.SubsDetail)
		}
		o.clearUnrequestedFields(c)
		z.Conns = append(z.Conns, &c.ConnInfo)
	}
	z.Total, z.NumConns = list.total, len(z.Conns)
	return z, nil
}

// isListedInConnz reports whether /connz lists connections of kind k. It lists clients and also leafnodes, because
// tools count leafnodes among the connections of an account.
func isListedInConnz(k core.Kind) bool {
	return k.IsClient() || k.IsLeafnode()
}

// matches reports whether the options select a connection.
func (o *ConnzOptions) matches(c *connEntry) bool {
	switch {
	case o.CID != 0 && c.Cid != o.CID,
		o.User != "" && c.AuthorizedUser != o.User,
		o.Account != "" && c.Account != o.Account,
		o.MQTTClient != "" && c.MQTTClient != o.MQTTClient:
		return false
	}
	if o.Subject == "" {
		return true
	}
	if c.conn != nil {
		return slices.ContainsFunc(c.conn.Subscriptions(), func(s *core.Subscription) bool { return subject.Overlaps(s.Subject(), o.Subject) })
	}
	return slices.ContainsFunc(c.SubsDetail, func(s SubDetail) bool { return subject.Overlaps(s.Subject, o.Subject) })
}

// clearUnrequestedFields clears the fields of c that the options do not request.
func (o *ConnzOptions) clearUnrequestedFields(c *connEntry) {
	if o.Subs && !o.SubsDetail {
		for _, s := range c.SubsDetail {
			c.Subs = append(c.Subs, s.Subject)
		}
	}
	if !o.SubsDetail {
		c.SubsDetail = nil
	}
	if c.Account == core.GlobalAccount { // the global account is never shown
		c.Account = ""
	}
	if !o.Auth {
		c.AuthorizedUser = ""
		c.Account = ""
		c.JWT = ""
		c.IssuerKey = ""
		c.NameTag = ""
		c.Tags = nil
	}
}

// connComparator returns the comparison function for the "sort" option of /connz.
func connComparator(by string, state int) (func(a, b *connEntry) int, error) {
	desc := func(f func(c *connEntry) int64) func(a, b *connEntry) int {
		return func(a, b *connEntry) int { return cmp.Compare(f(b), f(a)) }
	}
	switch by {
	case "", "cid":
		return func(a, b *connEntry) int { return cmp.Compare(a.Cid, b.Cid) }, nil
	case "start":
		return func(a, b *connEntry) int { return a.Start.Compare(b.Start) }, nil
	case "subs":
		return desc(func(c *connEntry) int64 { return int64(c.NumSubs) }), nil
	case "pending":
		return desc(func(c *connEntry) int64 { return int64(c.Pending) }), nil
	case "msgs_to":
		return desc(func(c *connEntry) int64 { return c.OutMsgs }), nil
	case "msgs_from":
		return desc(func(c *connEntry) int64 { return c.InMsgs }), nil
	case "bytes_to":
		return desc(func(c *connEntry) int64 { return c.OutBytes }), nil
	case "bytes_from":
		return desc(func(c *connEntry) int64 { return c.InBytes }), nil
	case "last":
		return desc(func(c *connEntry) int64 { return c.LastActivity.UnixNano() }), nil
	case "idle":
		return func(a, b *connEntry) int { return a.LastActivity.Compare(b.LastActivity) }, nil
	case "uptime":
		return func(a, b *connEntry) int { return a.Start.Compare(b.Start) }, nil
	case "rtt":
		return desc(func(c *connEntry) int64 { return int64(c.rtt) }), nil
	case "stop", "reason":
		if state != StateClosed {
			return nil, errors.New("sort by " + by + " only valid on closed connections")
		}
		if by == "stop" {
			return func(a, b *connEntry) int { return b.Stop.Compare(*a.Stop) }, nil
		}
		return func(a, b *connEntry) int { return strings.Compare(a.Reason, b.Reason) }, nil
	}
	return nil, errors.New("invalid sorting option: " + by)
}
