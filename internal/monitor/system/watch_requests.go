package system

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// A client sends its watch requests to the server that it is connected to, because only that server knows who the
// client is. The server adds the client's identity, and forwards the request on $SYS.SERVER.<id>.WATCH. Users cannot
// publish to that subject, either directly or by making a server publish there. All servers respond directly to the
// client. [D-20] [D-24] [P-32]
const watchSuffix = ".WATCH"

// Size limits for the fields that a server adds to a watch request or response.
const (
	maxRequesterTextBytes = 256  // the user and the connection name
	maxListedPeers        = 4096 // keeps the response below the default max_payload
)

// watchRequest is a client's request together with its origin. Servers forward it as JSON.
type watchRequest struct {
	watch.Request
	Requester watchRequester `json:"requester"`
	// Reply is the client's reply subject. It is sent in the body, so that responses cross gateways as ordinary
	// messages, only once the gateways know of the client's subscriptions. A response then proves that the watch's
	// results will reach the client too. A response to a regular reply subject would be routed regardless, and would
	// prove nothing.
	Reply string `json:"reply"`
}

// watchRequester identifies the client that asked for a watch. The JSON keys are those of ClientInfo.
type watchRequester struct {
	Account string `json:"acc"`
	User    string `json:"user,omitempty"`
	Name    string `json:"name,omitempty"`
	Host    string `json:"host,omitempty"`
	ID      uint64 `json:"id"`
	Server  string `json:"server"`
}

// String describes the client for the log.
func (r watchRequester) String() string {
	return fmt.Sprintf("user %q (host %q, cid %d on server %q)", r.User, r.Host, r.ID, r.Server)
}

// watchError is the "error" member of the response to a refused watch request.
type watchError struct {
	Code        int    `json:"code"`
	Description string `json:"description"`
}

// subscribe adds a handler to the system account until Stop is called.
func (s *System) subscribe(subject string, h core.MsgHandler) error {
	sub, err := s.account.AddHandler(subject, "", h)
	if err != nil {
		return fmt.Errorf("system service %q: %w", subject, err)
	}
	s.trackSubscription(s.account, sub)
	return nil
}

// handleWatchRequest handles a client's request to start, renew or stop a watch.
func (s *System) handleWatchRequest(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	reply := string(m.Reply)
	if !subject.ValidLiteral(reply) {
		return true
	}
	refuse := func(code int, text string) bool {
		return s.jobs.Push(func(p *core.Publisher) { s.sendWatchResponse(p, reply, nil, &watchError{code, text}) })
	}
	c := p.Conn()
	isFromSystemUser := m.From.IsClient() && c != nil && c.Account() == s.account
	if _, imported := p.RequesterAccount(m); imported || !isFromSystemUser {
		return refuse(http.StatusForbidden, "only a user of the system account that is connected to this server may ask it for a watch")
	}
	request, err := watch.ParseRequest(m.Payload())
	if err != nil {
		return refuse(http.StatusBadRequest, err.Error())
	}
	r := &watchRequest{Request: request, Requester: s.describeRequester(c), Reply: reply}
	return s.jobs.Push(func(p *core.Publisher) {
		status, refusal := s.applyWatchRequest(p, r)
		if refusal == nil {
			s.sendEvent(p, s.account, serverEventPrefix+s.id+watchSuffix, r)
			if r.ListPeers {
				status.Peers = s.listPeersForWatch()
			}
		}
		s.sendWatchResponse(p, reply, status, refusal)
	})
}

func (s *System) describeRequester(c *core.Conn) watchRequester {
	truncate := func(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxRequesterTextBytes)], "") }
	info := clientInfo(c)
	return watchRequester{
		Account: info.Account, User: truncate(info.User), Name: truncate(info.Name), Host: info.Host, ID: info.ID,
		Server: s.broker.TraceServerInfo().Name,
	}
}

// handleForwardedWatchRequest handles a request that another server has accepted from one of its clients.
func (s *System) handleForwardedWatchRequest(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	// Accept only requests that a server has forwarded, which have no headers. This excludes a user's message that
	// crossed a service import on another server, because the import adds the Nats-Request-Info header.
	_, imported := p.RequesterAccount(m)
	isFromServer := !imported && m.From.IsLink() && m.HdrLen == 0
	if !isFromServer || m.Size() > 2*watch.MaxRequestBytes {
		return true
	}
	r := new(watchRequest)
	if json.Unmarshal(m.Payload(), r) != nil || r.Validate() != nil || !subject.ValidLiteral(r.Reply) {
		s.broker.Log().Debugf("Invalid watch request on %q", m.Subject)
		return true
	}
	return s.jobs.Push(func(p *core.Publisher) {
		status, refusal := s.applyWatchRequest(p, r)
		s.sendWatchResponse(p, r.Reply, status, refusal)
	})
}

func (s *System) sendWatchResponse(p *core.Publisher, reply string, status *watch.Status, refusal *watchError) {
	response := envelope{"server": s.serverInfoJSON()}
	if refusal != nil {
		response["error"] = refusal
	} else {
		response["data"] = status
	}
	s.send(p, s.account, reply, "", nil, response)
}

// listPeersForWatch lists the other servers of the system. It infers their state from their subscriptions: a server is
// online if it subscribes to VARZ requests, and supports watches if it also subscribes to watch requests.
func (s *System) listPeersForWatch() (list []watch.Peer) {
	peers := s.peers.list()
	slices.SortFunc(peers, func(a, b Peer) int { return b.lastSeen.Compare(a.lastSeen) })
	listed := make(map[[2]string]bool)
	for _, x := range peers[:min(len(peers), maxListedPeers)] {
		peer := watch.Peer{ID: x.id, Name: x.Name, CanWatch: s.account.HasSubscription([]byte(watch.RequestSubject(x.id)), "")}
		peer.Offline = !peer.CanWatch && !s.hasInterest("$SYS.REQ.SERVER."+x.id+".VARZ")
		// After a crash and restart, a server is known under both its old and its new id for a while. Skip the old id.
		if name := [2]string{x.Name, x.Domain}; peer.CanWatch || !listed[name] {
			list, listed[name] = append(list, peer), true
		}
	}
	return list
}
