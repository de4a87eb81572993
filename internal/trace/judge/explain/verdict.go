package explain

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// maxUnknowns limits the entries of Answer.Unknown.
const maxUnknowns = 10

// addNote adds a note, unless the answer has it already.
func (k *deliveryWalk) addNote(s Step) { k.result.Notes = distinct.Append(k.result.Notes, s) }

func (k *deliveryWalk) addUnknown(text string) { k.addUnknownStep(Step{Text: text}) }

func (k *deliveryWalk) addUnknownStep(s Step) {
	if a := k.result; len(a.Unknown) < maxUnknowns && !slices.Contains(a.Unknown, s) {
		a.Unknown = append(a.Unknown, s)
	}
}

func (r Receiver) getsMessage() bool { return r.Refused == "" && r.Unknown == "" }

// refuse records that the obstacle keeps the message from r.
func (r *Receiver) refuse(o *Obstacle) {
	r.Refused = o.Text
	r.Rule = o.Rule
	r.At = o.At
	r.Remedy = o.Remedy
	r.isUntold = o.isUntold
	r.Unknown = ""
}

// stop sets the verdict to NotDelivered because of the obstacle.
func (a *Answer) stop(o Obstacle) {
	a.Verdict = NotDelivered
	a.Rule = o.Rule
	a.Because = &o.Step
	a.Remedy = o.chooseRemedy(a.Subject)
	a.LikelyCause = nil
}

func (a *Answer) setDelivered() {
	a.Verdict = Delivered
	a.Rule = ""
	a.Because = nil
	a.LikelyCause = nil
	a.Remedy = ""
	a.Nearest = nil
}

// setVerdict derives the final verdict from the receivers and obstacles that the walk has found.
func (k *deliveryWalk) setVerdict(acc *conf.Account) {
	a := k.result
	if k.publishDenial != nil {
		if !k.publishPermitted {
			a.stop(*k.publishDenial)
			return
		}
		k.addNote(k.publishDenial.Step)
	}
	missing := k.missingImports(acc)
	a.Notes = slices.Concat(a.Notes, missing, k.missedStreamImports(acc))
	got := slices.ContainsFunc(a.Receivers, Receiver.getsMessage)
	k.checkClusteredStreams(got)
	for _, o := range k.stops {
		k.addNote(o.Step)
	}
	undecided := slices.IndexFunc(a.Receivers, func(r Receiver) bool { return r.Unknown != "" })
	switch {
	case got && k.model.interest != nil:
		a.Verdict = Delivered
	case got:
		a.Verdict = IfSubscribed
	case undecided >= 0:
		a.Verdict, a.Because = Unknown, &Step{Text: a.Receivers[undecided].Unknown}
	case len(k.stops) > 0:
		a.stop(k.stops[0])
	case len(a.Receivers) > 0:
		a.stop(summarizeRefusals(a.Receivers))
	case len(missing) > 0:
		a.stop(Obstacle{Rule: ByImport, Step: missing[0]})
	case k.model.interest == nil:
		k.refuse(ByInterest, acc.Pos, "no user may subscribe to it")
		a.Remedy = drops.SubscriptionDenied.Remedy()
	default:
		text := drops.NoInterest.Describe()
		if len(k.hidingRules) > 0 {
			text = outcome.NoKnownSubscriber
		}
		drop := &drops.Record{Subject: a.Subject}
		a.stop(Obstacle{Rule: ByInterest, Step: Step{Text: text}, Remedy: drops.Remedy(drops.NoInterest.String(), drop)})
		a.mayBeTypo = !drop.LooksLikeResponse() && !drop.IsForConsumer()
		k.noteSilentHubs()
		for _, s := range k.unseen {
			k.addUnknownStep(s)
		}
	}
}

// noteHidingRules names the rules behind which a subscriber may be. Nobody is known to be there, so none is given as
// the reason. Its remedy is offered only for a rule that was written for such subjects, and only if nothing looks like
// a typo.
func (k *deliveryWalk) noteHidingRules() {
	a := k.result
	for _, o := range k.hidingRules {
		k.addUnknownStep(o.Step)
		isUnexplained := a.Rule == ByInterest && len(a.Receivers)+len(a.Nearest) == 0 && a.LikelyCause == nil
		if o.NamesSubject && isUnexplained {
			a.suspect(o.Step, o.chooseRemedy(a.Subject))
		}
	}
}

// checkClusteredStreams looks at the streams that should get the message and are not among the receivers. got reports
// whether anybody else gets it.
func (k *deliveryWalk) checkClusteredStreams(got bool) {
	a := k.result
	for _, s := range k.streams {
		if slices.ContainsFunc(a.Receivers, func(r Receiver) bool { return r.Stream == s.Name }) {
			continue
		}
		switch {
		case k.leavesSight: // the leader may be on a server that has not answered
			a.Steps = distinct.Append(a.Steps, Step{Text: describeListeningStream(s.Name)})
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
			return Obstacle{Rule: rule, Step: Step{Text: r.Who + " listens on the subject, but " + r.Refused}, Remedy: r.Remedy}
		}
		return Obstacle{Rule: rule, Step: Step{r.Refused, r.At}, Remedy: r.Remedy}
	}
	o := Obstacle{Rule: ByInterest, Step: Step{Text: "nobody who subscribes may receive it"}, Remedy: refused[0].Remedy}
	if i := slices.IndexFunc(refused, func(r Receiver) bool { return r.Rule == ByPermission }); i >= 0 {
		o.Rule, o.Remedy = ByPermission, cmp.Or(refused[i].Remedy, drops.SubscriptionDenied.Remedy())
	}
	r := &refused[0]
	if len(refused) == 1 {
		o.Step = Step{r.describe() + " subscribes to it, but " + r.Refused, r.At}
	}
	return o
}

// addJetStreamSteps adds what a configuration file cannot list among the receivers: the JetStream API, and streams.
func (k *deliveryWalk) addJetStreamSteps() {
	a := k.result
	if !a.fromConfig || !k.model.jetStream {
		return
	}
	switch {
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
			if k.model.needsActivation(e) {
				text += " to those with an activation token"
			} else if e.Accounts != nil && e.TokenPosition == 0 && !slices.Contains(e.Accounts, acc.Name) {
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
