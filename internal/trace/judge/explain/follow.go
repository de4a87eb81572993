package explain

// This file continues an explanation on the servers behind the links. [I-1]

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/trace"
)

// Servers puts questions to the other servers of the system.
type Servers interface {
	// Ask sends a question, which id identifies, to the server with the given id. It returns an error if that server
	// cannot be asked.
	Ask(id int, serverID string, a Arrival) error
	// Await returns the next reply. ok is false if none arrives within timeout, or once the time for all replies is up.
	Await(timeout time.Duration) (r Reply, ok bool)
}

// Reply is a server's reply to a question.
type Reply struct {
	ID    int
	Visit *Visit
	Err   error // set in place of Visit if the server turns out not to know such questions
}

// Limits on the questions for one explanation.
const (
	// MaxQuestions applies once to the links that carry the message, and once to those that do not.
	MaxQuestions = 256
	maxHops      = 16
)

// How long an explanation waits for the next reply. One stalled server must not hold up the answers that do not depend
// on it.
const (
	// MaxWait is for servers that decide the verdict. It is also the limit for all replies together.
	MaxWait = 3 * time.Second
	// detailWait is for servers that can only add receivers to a delivery, or the reason to a failure.
	detailWait = 1500 * time.Millisecond
	// asideWait is for servers that do not get a message which is delivered elsewhere.
	asideWait = 250 * time.Millisecond
)

// Request is a Question as it is sent to a server.
type Request struct {
	Question
	// MaxWait, if positive, shortens the time for which the server waits for streams and other servers.
	MaxWait time.Duration `json:"max_wait,omitempty"`
}

var (
	errSilent      = errors.New("it did not answer in time")
	errTooMany     = fmt.Errorf("an explanation asks at most %d servers, at most %d hops away", MaxQuestions, maxHops)
	errNotInSystem = errors.New("there is no system account")
)

// hop is a link, with the answer of the server behind it.
type hop struct {
	Link
	from    string // the name of the server that has the link
	depth   int
	carries bool   // the message gets this far and is sent over the link
	visit   *Visit // nil if there is no answer
	err     error  // why there is none
	next    []*hop
	beside  []Link // all links of the server that has this one
	// isolation hides the subscriptions of the leafnodes of the server behind the link from an earlier server.
	isolation *Obstacle
	// stoppedBy is what stops the message before the server behind the link. addHop sets it.
	stoppedBy *Obstacle
	// isForQueues is set if the question is only about the queue groups that the message is not sent for; see queue.go.
	isForQueues bool
}

// followLinks asks the servers behind the links that the walk has found, and adds what they do with the message.
func (k *deliveryWalk) followLinks() {
	q := &questioner{servers: k.model.Servers, isDelivered: slices.ContainsFunc(k.result.Receivers, Receiver.getsMessage)}
	hops := q.askAll(&hop{carries: true, Link: Link{Server: k.model.Server}}, k.links)
	q.awaitAll()
	for _, h := range hops {
		first := len(k.result.Receivers)
		k.addHop(h, nil)
		h.share.addHopResult(h, k.result.Receivers[first:])
	}
	k.addMissedQueueMembers(q)
	k.removeServedReceivers()
}

// unansweredError is the reason why a server that can be asked has not explained its part.
type unansweredError struct{ text string }

func (e unansweredError) Error() string { return e.text }

// questioner asks servers, within the limits.
type questioner struct {
	servers     Servers
	asked       []*hop // by the id of the question
	open        int    // questions without an answer
	numCarrying int    // questions about links that carry the message
	isDelivered bool   // a receiver is known to get the message
}

// awaitAll takes the replies to the open questions, and asks the servers that they lead to.
func (q *questioner) awaitAll() {
	for q.open > 0 {
		r, ok := q.servers.Await(q.chooseTimeout())
		if !ok {
			break
		}
		if r.ID < 0 || r.ID >= len(q.asked) || !errors.Is(q.asked[r.ID].err, errSilent) {
			continue
		}
		h, v := q.asked[r.ID], r.Visit
		q.open--
		h.err = r.Err
		if r.Err == nil && v.Error != "" {
			h.err = unansweredError{v.Error}
		} else if r.Err == nil {
			h.visit, h.carries = v, h.carries && v.Obstacle == nil
			h.isolation = cmp.Or(h.isolation, v.Isolation)
			if o := h.Obstacle; h.IsBarred && o != nil && !o.IsPeers {
				o.At = cmp.Or(o.At, v.HubAt)
			}
			q.isDelivered = q.isDelivered || (h.carries && slices.ContainsFunc(v.Receivers, Receiver.getsMessage))
			h.next = q.askAll(h, v.Links)
		}
	}
}

// chooseTimeout returns how long the next reply is worth waiting for.
func (q *questioner) chooseTimeout() time.Duration {
	awaitsCarrier := slices.ContainsFunc(q.asked, func(h *hop) bool { return h.carries && errors.Is(h.err, errSilent) })
	switch {
	case awaitsCarrier && !q.isDelivered:
		return MaxWait
	case awaitsCarrier || !q.isDelivered:
		return detailWait
	}
	return asideWait
}

// askAll asks the servers behind the links of the server that parent leads to.
func (q *questioner) askAll(parent *hop, links []Link) (hops []*hop) {
	for _, l := range links {
		if l.IsBarred && slices.ContainsFunc(parent.beside, func(own Link) bool { return own.Hub == l.Hub }) {
			continue // the server before the route has its own connection to that hub, as it should
		}
		if parent.isForQueues && !l.HasInterest {
			continue
		}
		h := &hop{Link: l, beside: links, from: parent.Server, depth: parent.depth + 1, isForQueues: parent.isForQueues}
		// A link that would carry the message for one subscription may hide another, for which it would have come this
		// far.
		h.Arrival.Unsent = l.Arrival.Unsent || !parent.carries
		h.carries = !h.Arrival.Unsent && l.Obstacle == nil
		switch {
		case l.Arrival.Kind == trace.Route: // a route says which subscriptions come from leafnodes, and a gateway does not
			h.isolation = parent.isolation
		case l.Arrival.Kind == trace.Leaf && l.HasInterest:
			h.Obstacle = cmp.Or(h.Obstacle, parent.isolation)
		}
		h.err = q.ask(h)
		q.isDelivered = q.isDelivered || (h.carries && h.err != nil && !errors.Is(h.err, errSilent))
		hops = append(hops, h)
	}
	return hops
}

// ask returns errSilent if it has sent the question.
func (q *questioner) ask(h *hop) error {
	asked := q.numCarrying
	if !h.carries {
		asked = len(q.asked) - q.numCarrying
	}
	switch {
	case h.Obstacle != nil && h.Obstacle.Rule == ByDomain:
		return nil // whatever subscribes there serves another domain
	case q.servers == nil:
		return errNotInSystem
	case asked >= MaxQuestions || h.depth > maxHops:
		return errTooMany
	}
	if err := q.servers.Ask(len(q.asked), h.ServerID, h.Arrival); err != nil {
		return err
	}
	q.asked = append(q.asked, h)
	q.open++
	if h.carries {
		q.numCarrying++
	}
	return errSilent
}

// IsUntold reports whether a server on the way does not have r's subscription, for no known reason.
func (r Receiver) IsUntold() bool { return r.isUntold }

// findObstacle returns what stops the message before the server behind h, given what has stopped it earlier. A rule is
// preferred to mere lack of interest, of which a later rule may be the cause.
func (h *hop) findObstacle(earlier *Obstacle) *Obstacle {
	own := h.Obstacle
	if v := h.visit; v != nil && v.Obstacle != nil {
		if own == nil || (own.IsPeers && !v.Obstacle.IsPeers) {
			own = v.Obstacle
		}
	}
	switch {
	case earlier != nil && (earlier.Rule != ByInterest || own == nil):
		return earlier
	case own == nil && h.Arrival.Unsent:
		text := fmt.Sprintf("%s has not been told of its subscription", nameServer(h.from))
		return &Obstacle{Rule: ByInterest, Step: Step{Text: text}, Remedy: "If that lasts, run midge interest-audit.", isUntold: true}
	}
	return own
}

// addHop adds the receivers behind a link. earlier is what has stopped the message before the link, or nil.
func (k *deliveryWalk) addHop(h *hop, earlier *Obstacle) {
	a := k.result
	v := h.visit
	obstacle := h.findObstacle(earlier)
	if h.Hub != "" && !h.HasInterest && h.Obstacle == nil {
		k.silentHubs = append(k.silentHubs, h)
	}
	h.stoppedBy = obstacle
	if v == nil {
		k.addUnvisitedHop(h, obstacle, obstacle != earlier)
		return
	}
	first := len(a.Receivers)
	if obstacle == nil {
		k.addVisitSteps(h)
	}
	for _, r := range v.Receivers {
		r.placeBehind(h, obstacle)
		a.Receivers = append(a.Receivers, r)
	}
	for _, next := range h.next {
		k.addHop(next, obstacle)
	}
	found := a.Receivers[first:]
	if obstacle == nil {
		k.noteQueueLosses(h, found)
	} else if obstacle != earlier && obstacle.Rule != ByInterest && len(found) == 0 {
		k.addNote(obstacle.Step) // nobody is behind the rule, so it is not the cause
	}
}

// placeBehind records that r is on the server behind h. o is what stops the message before that server, or nil.
func (r *Receiver) placeBehind(h *hop, o *Obstacle) {
	r.Server = h.Server
	if o != nil && (o.Rule != ByInterest || r.Refused == "") {
		r.refuse(o)
	}
}

// addVisitSteps adds what a server that gets the message does with it, apart from its receivers.
func (k *deliveryWalk) addVisitSteps(h *hop) {
	a := k.result
	v := h.visit
	server := nameServer(h.Server)
	onServer := func(s Step) Step { return Step{fmt.Sprintf("on %s, %s", server, s.Text), s.At} }
	a.Steps = append(a.Steps, Step{Text: fmt.Sprintf("it goes from %s to %s over %s", nameServer(h.from), server, h.Receiver.Who)})
	for _, s := range v.Steps {
		a.Steps = append(a.Steps, onServer(s))
	}
	for _, s := range v.Notes {
		k.addNote(onServer(s))
	}
	for _, o := range v.Stops {
		o.Step = onServer(o.Step)
		k.stops = append(k.stops, o)
	}
	if v.WeightedMapping != nil && a.WeightedMapping == nil {
		s := onServer(*v.WeightedMapping)
		a.WeightedMapping = &s
	}
	k.streams = append(k.streams, v.Streams...)
	a.MoreReceivers += v.MoreReceivers
	if v.MoreLinks > 0 {
		k.addLinkReceiver(h).Unknown = fmt.Sprintf("%s has %d more links than fit into its answer", server, v.MoreLinks)
		k.leavesSight = true
	}
}

// addUnvisitedHop adds a link whose server has not explained its part. isOwn is set if the obstacle belongs to this
// link.
func (k *deliveryWalk) addUnvisitedHop(h *hop, obstacle *Obstacle, isOwn bool) {
	server := nameServer(h.Server)
	_, hasFailed := errors.AsType[unansweredError](h.err)
	hasFailed = hasFailed || errors.Is(h.err, errSilent)
	mayHide := hasFailed || (h.err != nil && h.Arrival.Kind == trace.Leaf) // the rules of a route are known at both ends
	switch {
	case obstacle == nil && hasFailed:
		k.addLinkReceiver(h).Unknown = fmt.Sprintf("what %s does with it is unknown: %v", server, h.err)
		k.leavesSight = true
	case obstacle == nil:
		// The server has subscribed and gets the message, which is all that a watch says of it too. [D-22]
		k.addLinkReceiver(h)
		k.addUnknown(fmt.Sprintf("%s has subscribed and gets it; its own receivers and rules are unknown: %v", server, h.err))
		k.leavesSight = true
	case h.HasInterest:
		k.addLinkReceiver(h).refuse(obstacle)
	case (isOwn || mayHide) && obstacle.IsRoutine:
		k.unseen = append(k.unseen, describeHiding(server, obstacle).Step)
	case (isOwn || mayHide) && obstacle.Rule == ByDomain: // the other domain is known to have JetStream
		k.addLinkReceiver(h).refuse(obstacle)
	case (isOwn || mayHide) && obstacle.Rule != ByInterest:
		k.hidingRules = append(k.hidingRules, describeHiding(server, obstacle))
	case mayHide:
		k.unseen = append(k.unseen, Step{Text: fmt.Sprintf("whether a rule behind %s hides a subscription is unknown: %v", server, h.err)})
	}
}

// describeHiding returns o with the text that it keeps the subscribers on server from being known.
func describeHiding(server string, o *Obstacle) Obstacle {
	hiding := *o
	hiding.Text = fmt.Sprintf("whether anybody subscribes on %s is unknown: %s", server, o.Text)
	return hiding
}

// addLinkReceiver lists the link of h as a receiver, and returns the entry.
func (k *deliveryWalk) addLinkReceiver(h *hop) *Receiver {
	r := h.Receiver
	if h.depth > 1 {
		r.Server = h.from
	}
	k.result.Receivers = append(k.result.Receivers, r)
	if h.carries {
		k.servedQueues = append(k.servedQueues, h.Arrival.Queues...)
	}
	return &k.result.Receivers[len(k.result.Receivers)-1]
}

// noteQueueLosses notes the queue groups for which the server behind h may be chosen, although none of the receivers
// that were found there gets the message. It also notes if plain subscribers depend on that choice, because a rule
// hides them.
func (k *deliveryWalk) noteQueueLosses(h *hop, found []Receiver) {
	if h.IsIfChosen && slices.ContainsFunc(found, func(r Receiver) bool { return r.Refused == "" && r.Queue == "" }) {
		k.addNote(Step{Text: fmt.Sprintf("the receivers behind %s get it only when a queue group chooses that server: %s knows no other subscription there",
			nameServer(h.Server), nameServer(h.from))})
	}
	for _, name := range h.Arrival.Queues {
		if !slices.ContainsFunc(found, func(r Receiver) bool { return r.Refused == "" && (r.Queue == name || r.IsLink) }) {
			k.addNote(Step{Text: fmt.Sprintf("queue group %s loses the message whenever %s is chosen for it", name, nameServer(h.Server))})
		}
	}
}

// receiverKey identifies a receiver that may be found on several ways.
type receiverKey struct{ server, who, account, subject, queue string }

func (r *Receiver) key() receiverKey {
	return receiverKey{r.Server, r.Who, r.Account, r.Subject, r.Queue}
}

// removeServedReceivers lists each receiver once. It also removes the members of a queue group that were found only by
// asking further, if the group gets the message elsewhere.
func (k *deliveryWalk) removeServedReceivers() {
	gets := make(map[receiverKey]bool)
	served := k.findServedQueues()
	listed := make(map[receiverKey]bool)
	for i := range k.result.Receivers {
		if r := &k.result.Receivers[i]; r.Refused == "" {
			gets[r.key()] = true
		}
	}
	k.result.Receivers = slices.DeleteFunc(k.result.Receivers, func(r Receiver) bool {
		id := r.key()
		isGroupServed := r.isPassedOver() && served[r.Queue]
		getsItOtherwise := r.Refused != "" && gets[id]
		if listed[id] || isGroupServed || getsItOtherwise {
			return true
		}
		listed[id] = true
		return false
	})
}
