package system

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/core"
)

// Survey requests monitoring pages from all servers that the system account reaches, including this server.
type Survey struct {
	system *System
	inbox  string
	sub    *core.Subscription
}

// NewSurvey returns a Survey that passes each response to the receive function, together with the name of the page.
// That function may be called concurrently and must return quickly.
func (s *System) NewSurvey(receive func(page string, body []byte)) (*Survey, error) {
	v := &Survey{system: s, inbox: "$SYS._INBOX." + s.ServerNameHash() + ".PAGES." + strconv.FormatUint(s.numSurveys.Add(1), 10) + "."}
	var err error
	v.sub, err = s.account.AddHandler(v.inbox+"*", "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		receive(strings.TrimPrefix(string(m.Subject), v.inbox), bytes.Clone(m.Payload()))
		return true
	})
	if err != nil {
		return nil, fmt.Errorf("ask the servers of the system: %w", err)
	}
	return v, nil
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
			p.PublishInternalWithIntent(core.IntentServer, v.system.account, []byte("$SYS.REQ.SERVER.PING."+page), []byte(v.inbox+page), nil, q)
		}
	})
	return nil
}

// Close ends the survey. Responses that are on their way may still be received.
func (v *Survey) Close() { v.system.account.RemoveHandler(v.sub) }
