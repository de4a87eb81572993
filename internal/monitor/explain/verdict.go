package explain

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// maxUnknowns limits the entries of Answer.Unknown.
const maxUnknowns = 10

// addNote adds a note, unless the answer has it already.
func (k *deliveryWalk) addNote(s Step) {
	if !slices.Contains(k.result.Notes, s) {
		k.result.Notes = append(k.result.Notes, s)
	}
}

func (k *deliveryWalk) addUnknown(text string) {
	if a, s := k.result, (Step{Text: text}); len(a.Unknown) < maxUnknowns && !slices.Contains(a.Unknown, s) {
		a.Unknown = append(a.Unknown, s)
	}
}

func (r Receiver) getsMessage() bool { return r.Refused == "" && r.Unknown == "" }

// refuse records that the obstacle keeps the message from r.
func (r *Receiver) refuse(o *Obstacle) {
	r.Refused, r.Rule, r.At, r.Remedy, r.Unknown = o.Text, o.Rule, o.At, o.Remedy, ""
}

// stop sets the verdict to NotDelivered because of the obstacle.
func (a *Answer) stop(o Obstacle) {
	a.Verdict, a.Rule, a.Because, a.Remedy = NotDelivered, o.Rule, &o.Step, o.chooseRemedy(a.Subject)
}

// setVerdict derives the final verdict from the receivers and obstacles that the walk has found.
func (k *deliveryWalk) setVerdict(acc *conf.Account) {
	a := k.result
	switch {
	case k.publishDenial == nil:
	case k.publishPermitted:
		k.addNote(k.publishDenial.Step)
	default:
		a.stop(*k.publishDenial)
		return
	}
	missing := k.missingImports(acc)
	a.Notes = slices.Concat(a.Notes, missing, k.missedStreamImports(acc))
	got := slices.ContainsFunc(a.Receivers, Receiver.getsMessage)
	k.checkClusteredStreams(got)
	for _, o := range k.stops {
		k.addNote(o.Step)
	}
	undecided := slices.IndexFunc(a.Receivers, func(r Receiver) bool { return r.Unknown != "" })
	known := slices.DeleteFunc(slices.Clone(a.Receivers), func(r Receiver) bool { return r.isGuess })
	switch {
	case got && k.model.interest != nil:
		a.Verdict = Delivered
	case got:
		a.Verdict = IfSubscribed
	case undecided >= 0:
		a.Verdict, a.Because = Unknown, &Step{Text: a.Receivers[undecided].Unknown}
	case len(k.stops) > 0:
		a.stop(k.stops[0])
	case len(known) > 0:
		a.stop(summarizeRefusals(known))
	case len(missing) > 0:
		a.stop(Obstacle{Rule: ByImport, Step: missing[0]})
	case len(a.Receivers) > 0:
		a.stop(summarizeRefusals(a.Receivers))
		k.blamesGuess = true
	case k.model.interest == nil:
		k.refuse(ByInterest, acc.Pos, "no user may subscribe to it")
		a.Remedy = drops.SubscriptionDenied.Remedy()
	default:
		k.refuse(ByInterest, conf.Pos{}, "%s", NobodySubscribes)
		k.noteSilentHubs()
		for _, text := range k.unseen {
			k.addUnknown(text)
		}
	}
}

// checkClusteredStreams looks at the streams that should get the message and are not among the receivers. got reports whether
// anybody else gets it.
func (k *deliveryWalk) checkClusteredStreams(got bool) {
	a := k.result
	for _, s := range k.streams {
		switch {
		case slices.ContainsFunc(a.Receivers, func(r Receiver) bool { return r.Stream == s.Name }):
		case k.leavesSight: // the leader may be on a server that has not answered
			if step := (Step{Text: describeListeningStream(s.Name)}); !slices.Contains(a.Steps, step) {
				a.Steps = append(a.Steps, step)
			}
		case s.Stores || !got:
			k.stops = append(k.stops, Obstacle{Rule: ByLeader, Step: Step{Text: fmt.Sprintf("stream %q has its subject, but no leader", s.Name)}})
		}
	}
}

// summarizeRefusals returns the reason for an answer whose receivers are all refused the message.
func summarizeRefusals(refused []Receiver) Obstacle {
	for _, rule := range []Rule{ByStream, ByLink, ByLimit, ByDomain} {
		i := slices.IndexFunc(refused, func(r Receiver) bool { return r.Rule == rule })
		if i < 0 {
			continue
		}
		r := &refused[i]
		if rule == ByStream {
			return Obstacle{Rule: rule, Step: Step{Text: r.Who + " listens on the subject, but " + r.Refused}}
		}
		return Obstacle{Rule: rule, Step: Step{r.Refused, r.At}, Remedy: r.Remedy}
	}
	o := Obstacle{Rule: ByInterest, Step: Step{Text: "nobody who subscribes may receive it"}, Remedy: refused[0].Remedy}
	if slices.ContainsFunc(refused, func(r Receiver) bool { return r.Rule == ByPermission }) {
		o.Rule, o.Remedy = ByPermission, drops.SubscriptionDenied.Remedy()
	}
	if r := &refused[0]; len(refused) == 1 {
		o.Step = Step{r.describe() + " subscribes to it, but " + r.Refused, r.At}
	}
	return o
}

// addJetStreamSteps adds what a configuration file cannot list among the receivers: the JetStream API, and streams.
func (k *deliveryWalk) addJetStreamSteps() {
	switch a := k.result; {
	case !a.fromConfig || !k.model.jetStream:
	case slices.ContainsFunc(a.Subjects, IsJetStreamRequest):
		a.addDelivery("the request goes to " + JetStreamAPI)
	case a.Rule == ByInterest:
		a.Because.Text += "; only a running server knows whether a stream would store it"
	}
}

// missingImports looks for services that other accounts export on the message's subject. It returns a note for each
// such service that acc does not import.
func (k *deliveryWalk) missingImports(acc *conf.Account) (list []Step) {
	subj := k.result.Subject
	for _, name := range slices.Sorted(maps.Keys(k.model.accounts)) {
		other := k.model.accounts[name]
		if other == acc || strings.HasPrefix(subj, "$") {
			continue
		}
		for _, e := range other.Exports {
			if e.Service == "" || !subject.Matches(subj, e.Service) || k.importsService(acc, name, subj) {
				continue
			}
			text := fmt.Sprintf("account %s does not import the service %q that account %s exports", acc.Name, e.Service, name)
			if e.Accounts != nil && !slices.Contains(e.Accounts, acc.Name) {
				text += fmt.Sprintf(", and may not: it is for %s", strings.Join(e.Accounts, ", "))
			}
			list = append(list, Step{text, e.Pos.String()})
		}
	}
	return list
}

// importsService reports whether acc imports a service that matches subj from the account named exporter.
func (k *deliveryWalk) importsService(acc *conf.Account, exporter, subj string) bool {
	return slices.ContainsFunc(acc.Imports, func(im *conf.Import) bool {
		return im.Account == exporter && im.Service != "" && (subject.Matches(subj, im.Service) || subject.Matches(subj, im.LocalSubject()))
	})
}
