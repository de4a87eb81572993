package system

import (
	"encoding/json"
	"fmt"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/inbox"
)

// Survey requests monitoring pages from all servers that the system account reaches, including this server.
type Survey struct {
	system *System
	inbox  *inbox.Inbox
}

// NewSurvey returns a Survey that passes each response to the receive function, together with the name of the page.
// That function may be called concurrently and must return quickly.
func (s *System) NewSurvey(receive func(page string, body []byte)) (*Survey, error) {
	in, err := s.openInbox("PAGES", func(page string, body []byte) bool {
		receive(page, body)
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("ask the servers of the system: %w", err)
	}
	return &Survey{system: s, inbox: in}, nil
}

// openInbox returns a new inbox in the system account, whose subjects name its purpose.
func (s *System) openInbox(purpose string, receive func(token string, body []byte) bool) (*inbox.Inbox, error) {
	prefix := fmt.Sprintf("$SYS._INBOX.%s.%s.%d.", s.ServerNameHash(), purpose, s.numSurveys.Add(1))
	return inbox.Open(inbox.Config{Account: s.account, Prefix: prefix, Receive: receive})
}

// Ask requests monitoring pages from all servers. The map keys are page names, such as ROUTEZ, and the values are the
// options for each page. Responses go to the function passed to NewSurvey. All requests are sent in one batch.
// Otherwise a request could still be in a route's buffer when a page is built, and inflate the route's pending bytes.
func (v *Survey) Ask(pages map[string]any) error {
	payloads := make(map[string][]byte, len(pages))
	for page, options := range pages {
		q, err := json.Marshal(options)
		if err != nil {
			return fmt.Errorf("request %s: %w", page, err)
		}
		payloads[page] = q
	}
	v.system.jobs.Push(func(p *core.Publisher) {
		for page, q := range payloads {
			p.PublishInternalWithIntent(core.IntentServer, v.system.account, []byte("$SYS.REQ.SERVER.PING."+page), v.inbox.Subject(page), nil, q)
		}
	})
	return nil
}

// Close ends the survey. Responses that are on their way may still be received.
func (v *Survey) Close() { v.inbox.Close() }
