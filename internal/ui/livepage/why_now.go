package livepage

// This file asks the server of a drop what it would do with such a message now. A record names no permission and no
// similar subject, so these can only come from the present, which is kept apart from what has happened. [I-1] [I-34]

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/internal/investigate/explain"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/ui/tracepage"
)

const (
	explainTimeout = 4 * time.Second // a server waits three seconds for other servers and streams
	maxStatements  = 8
	// hasChanged begins a statement that the cause of a drop is gone.
	hasChanged = "This has changed: "
)

// askAboutRule returns what can be said now about the rule that has dropped x. That is nothing if the drop was due to
// the message itself or to a passing state, such as a slow client.
func (h *viewBroadcaster) askAboutRule(ctx context.Context, now *snapshot, x *record) []Statement {
	hasExactSubject := subject.ValidLiteral(x.Subject) && !x.mayBeTruncated
	concernsConsumer := x.Consumer != "" || x.StoredSubject != ""
	if !hasExactSubject || x.Account == "" || concernsConsumer {
		return nil
	}
	var s statements
	q := explain.Question{Subject: x.Subject, Account: x.Account, Mapped: !x.is(drops.Mapping)}
	var judge func(*record, *explain.Answer)
	switch isAtSender := x.is(drops.PublishDenied) && x.To == nil; {
	case isAtSender && x.isFromOwnClient() && x.From.User != "":
		q.User, judge = x.From.User, s.judgeSender
	case isAtSender && x.Detail == "":
		s.say("", "Which rule denies it is unknown: the record names no user of this account.")
	case isAtSender:
		return nil // the record has the rule of the link that it came from
	case x.is(drops.PublishDenied, drops.SubscriptionDenied, drops.JetStreamDomain):
		judge = s.judgeReceivers
	case x.is(drops.NoInterest) && !x.LooksLikeResponse():
		judge = s.judgeInterest
	case x.is(drops.Mapping, drops.ImportChain):
		judge = s.listSteps
	case x.is(drops.StreamNoLeader, drops.StreamLimits, drops.StreamRefused):
		judge = s.judgeStream
	}
	if judge == nil {
		return s
	}
	if a, err := h.askToExplain(ctx, now, &x.server, q); err != nil {
		s.say("", "Whether this still holds is unknown: %v.", err)
	} else {
		if strings.HasPrefix(x.Subject, "$JS.") || x.LooksLikeResponse() {
			a.Nearest = nil // nobody has typed such a subject
		}
		judge(x, a)
		for _, step := range a.Unknown {
			s.say(step.At, "Unknown: %s.", step.Text)
		}
	}
	return s[:min(len(s), maxStatements)]
}

// askToExplain asks one server. It is identified by its name, because a restart changes its ID.
func (h *viewBroadcaster) askToExplain(ctx context.Context, now *snapshot, s *serverIdentity, q explain.Question) (answer *explain.Answer, failure error) {
	failure = fmt.Errorf("server %s does not respond", serverName(s.Name))
	isMeant := func(o *serverIdentity) bool { return o.Name == s.Name && o.Cluster == s.Cluster }
	awaited := slices.DeleteFunc(now.respondingServers("EXPLAIN"), func(o knownServer) bool { return !isMeant(&o.serverIdentity) })
	if len(awaited) == 0 && slices.ContainsFunc(now.servers, func(o knownServer) bool { return o.ID == s.ID }) {
		return nil, failure
	}
	request := struct {
		explain.Question
		Server  string `json:"server_name"`
		Cluster string `json:"cluster,omitempty"`
		Exact   bool   `json:"exact_match"`
	}{q, s.Name, s.Cluster, true}
	_, err := h.ask(ctx, inquiry{"EXPLAIN", []any{request}, explainTimeout, awaited}, func(e *envelope) {
		if !isMeant(&e.Server) {
			return
		}
		if e.Error != nil {
			failure = errors.New(e.Error.Description)
			return
		}
		answer = new(explain.Answer)
		failure = json.Unmarshal(e.Data, answer)
	})
	if err != nil {
		return nil, err
	}
	return answer, failure
}

// statements collects what is said about the present.
type statements []Statement

func (s *statements) say(at, format string, v ...any) {
	at = at[strings.LastIndexAny(at, `/\`)+1:] // like the diagnosis of a consumer, it leaves out the directory
	next := Statement{tracepage.SanitizeProse(fmt.Sprintf(format, v...)), tracepage.SanitizeText(at)}
	if !slices.Contains(*s, next) {
		*s = append(*s, next)
	}
}

func (s *statements) sayStill(step *explain.Step) {
	s.say(step.At, "This still holds: %s.", step.Text)
}

// judgeSender adds whether the sender's permissions still deny the subject.
func (s *statements) judgeSender(x *record, a *explain.Answer) {
	switch {
	case a.Account != x.Account:
		s.say("", "This has changed: user %s now belongs to account %s.", x.From.User, a.Account)
	case a.Rule == explain.ByPermission && a.Because != nil && len(a.Receivers)+a.MoreReceivers == 0:
		s.sayStill(a.Because)
		s.addHints(a)
	default:
		s.say("", "The permissions of user %s do not deny this subject now. Either they have changed, or the message was denied for its reply subject.", x.From.User)
	}
}

// judgeReceivers names the subscribers and links that may not get the subject.
func (s *statements) judgeReceivers(_ *record, a *explain.Answer) {
	denying := []explain.Rule{explain.ByPermission, explain.ByLink, explain.ByDomain}
	for _, r := range a.Receivers {
		if r.Refused != "" && slices.Contains(denying, r.Rule) {
			s.say(r.At, "%s does not get such a message: %s.", capitalize(r.Who), r.Refused)
		}
	}
	if len(*s) > 0 {
		return
	}
	if a.Because != nil && (a.Rule == explain.ByLink || a.Rule == explain.ByDomain) {
		s.sayStill(a.Because)
	} else {
		s.say("", "No receiver is denied this subject now. Either the rules have changed, or the receiver no longer subscribes.")
	}
}

// judgeInterest says whether the subject has subscribers by now, or which similar ones have.
func (s *statements) judgeInterest(x *record, a *explain.Answer) {
	if a.Verdict == explain.Delivered {
		var names []string
		for _, r := range a.Receivers {
			if r.Refused == "" && r.Unknown == "" {
				names = append(names, r.Who)
			}
		}
		who := wording.Count(len(names)+a.MoreReceivers, "receiver")
		if len(names) > 0 {
			who += ", such as " + names[0]
		}
		if x.isFromOwnClient() {
			s.say("", hasChanged+"the subject now has %s. The dropped message is not sent again.", who)
		} else {
			s.say("", "The subject has %s. The message came from elsewhere, and may have reached receivers on other servers.", who)
		}
		return
	}
	if a.Because != nil {
		switch {
		case a.Verdict == explain.Unknown:
			s.say(a.Because.At, "Whether this still holds is unknown: %s.", a.Because.Text)
		case a.Rule == explain.ByInterest:
			s.sayStill(a.Because)
		default:
			s.say(a.Because.At, "Such a message is not delivered (%s): %s.", a.Rule, a.Because.Text)
		}
	}
	s.addHints(a)
}

// addHints adds the similar subjects and the notes of an answer.
func (s *statements) addHints(a *explain.Answer) {
	if len(a.Nearest) > 0 {
		s.say("", "Similar subjects that somebody subscribes to: %s", strings.Join(a.Nearest, ", "))
	}
	for _, note := range a.Notes {
		if a.Because == nil || note != *a.Because {
			s.say(note.At, "Note: %s.", note.Text)
		}
	}
	if cause := a.LikelyCause; cause != nil {
		s.say(cause.At, "Note: %s.", cause.Text) // it may be something unknown
		if a.Remedy != "" {
			s.say("", "%s", capitalize(a.Remedy))
		}
	}
}

// listSteps lists the mappings and imports that apply to the subject.
func (s *statements) listSteps(_ *record, a *explain.Answer) {
	steps := slices.Concat(a.Steps, a.Notes)
	if a.Because != nil && a.Rule != explain.ByInterest {
		steps = append(steps, *a.Because)
	}
	for _, step := range steps {
		s.say(step.At, "%s.", capitalize(step.Text))
	}
}

// judgeStream says whether the stream still refuses the subject. That it takes an empty message without headers says
// nothing about the dropped one.
func (s *statements) judgeStream(x *record, a *explain.Answer) {
	i := slices.IndexFunc(a.Receivers, func(r explain.Receiver) bool { return r.Stream != "" && r.Stream == x.Stream })
	switch {
	case i >= 0 && a.Receivers[i].Refused != "":
		s.say("", "Stream %s refuses messages on this subject: %s.", x.Stream, strings.TrimPrefix(a.Receivers[i].Refused, "it refuses the message: "))
	case a.Rule == explain.ByLeader && a.Because != nil:
		s.say("", "%s.", capitalize(a.Because.Text))
	case i >= 0 && x.is(drops.StreamNoLeader) && a.Receivers[i].Unknown == "":
		s.say("", hasChanged+"stream %s has a leader again. The dropped message is not sent again.", x.Stream)
	}
}

// capitalize returns s with its first letter in upper case, if that is an ASCII letter.
func capitalize(s string) string {
	if s == "" || s[0] < 'a' || s[0] > 'z' {
		return s
	}
	return strings.ToUpper(s[:1]) + s[1:]
}
