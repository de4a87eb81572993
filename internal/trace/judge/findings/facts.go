package findings

// This file judges what the servers have refused or ended. Nearly all of that is a finding, whatever the past.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/summary"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

const (
	// minRepeats is how often something has to happen that a healthy client does now and then: it reconnects while
	// its old session is there, or somebody mistypes a password.
	minRepeats = 5
	// minAttempts is minRepeats for what a library tries once or twice before it learns better.
	minAttempts = 3
)

// factRules has the kind of finding for each kind of fact, the count that it takes, and what completes its candidate.
var factRules = map[flows.FactKind]struct {
	kind     flows.FindingKind
	minCount uint64
	describe func(a *account, x *flows.Fact, c *candidate)
}{
	flows.FactGivenUp:         {flows.KindGivenUp, 1, describeGivenUp},
	flows.FactRemoved:         {flows.KindRemoved, 1, describeRemoved},
	flows.FactReusedID:        {flows.KindDuplicates, 1, describeReusedID},
	flows.FactRefusedMessage:  {flows.KindLimit, 1, describeRefusedMessages},
	flows.FactRefusedRequest:  {flows.KindLimit, 1, describeRefusedRequests},
	flows.FactRefusedClient:   {flows.KindLimit, 1, describeRefusedClients},
	flows.FactMaxSubscribe:    {flows.KindLimit, 0, describeRefusedSubscription},
	flows.FactDeniedSubscribe: {flows.KindDenied, 0, describeRefusedSubscription},
	flows.FactDeniedPublish:   {flows.KindDenied, 1, describeDeniedPublish},
	flows.FactMaxPayload:      {flows.KindMaxPayload, 1, describeMaxPayload},
	flows.FactLinkLimit:       {flows.KindMaxPayload, 1, describeLinkLimit},
	flows.FactSlowConsumer:    {flows.KindSlowConsumer, 1, describeSlowConsumer},
	flows.FactFailedLogin:     {flows.KindLogin, minRepeats, describeFailedLogins},
	flows.FactTakeover:        {flows.KindClientID, minRepeats, describeTakeovers},
	flows.FactMissingConsumer: {flows.KindNoConsumer, minAttempts, describeMissingConsumer},
	flows.FactMissingServer:   {flows.KindServerGone, 0, describeMissingServer},
	flows.FactReturnedServer:  {flows.KindServerGone, 0, describeReturnedServer},
	flows.FactNoLeader:        {flows.KindNoLeader, 0, describeNoLeader},
	flows.FactCopy:            {flows.KindCopy, 0, describeCopy},
}

func (j *judge) judgeFacts() {
	for _, x := range mergeFacts(j.Facts) {
		a, rule := j.accounts[x.Account], factRules[x.Kind]
		switch {
		case x.Backlog != nil:
			j.judgeBacklog(a, x)
			continue
		case x.Kind == flows.FactDeletedConsumer:
			j.judgeDeletion(a, x)
			continue
		}
		// Libraries and tools find out what they may do by trying it.
		isProbe := x.Kind == flows.FactDeniedPublish && (strings.HasPrefix(x.Subject, "$SYS.") || strings.HasPrefix(x.Subject, "$JS.API."))
		if rule.describe == nil || x.Count < rule.minCount || (isProbe && (x.Count < minAttempts || isOwnTool(x.Client))) {
			continue
		}
		c := j.newFactCandidate(x, rule.kind)
		if x.IsOfOthers() {
			describeOtherLosses(x, c)
		} else {
			rule.describe(a, x, c)
		}
		switch {
		case x.Kind == flows.FactFailedLogin: // a refused client is in no account
			for _, other := range j.accounts {
				c.explains = append(c.explains, other.listWorkOf(nameInFlows(x), flows.Receive, flows.Consume)...)
			}
		case x.Kind.IsLoss() && x.Last.Before(j.Since): // it must not hide a later trouble
			c.explains = nil
		}
		j.add(c)
	}
}

// mergeFacts adds up the facts of all servers, and of the instances of an application.
func mergeFacts(list []flows.Fact) []*flows.Fact {
	merged := make(map[flows.FactKey]*flows.Fact)
	for _, x := range list {
		key := x.Cause()
		switch x.Kind {
		case flows.FactMissingServer, flows.FactReturnedServer:
			key.Account, key.Client = "", x.Server
		case flows.FactRefusedClient:
			key.Client = cmp.Or(flows.FoldName(x.Client), x.Server)
		case flows.FactTakeover: // the id has to be the very same
		default:
			key.Client = flows.FoldName(x.Client)
		}
		sum := merged[key]
		if sum == nil {
			merged[key] = &x
			continue
		}
		if sum.Client != x.Client {
			sum.Client = key.Client
		}
		if sum.Consumer != x.Consumer {
			sum.Consumer = ""
		}
		sum.IsAtLeast = sum.IsAtLeast || x.IsAtLeast
		if sum.Account != x.Account { // a leafnode of several accounts
			sum.Account = ""
		}
		sum.Count, sum.First = sum.Count+x.Count, flows.Earliest(sum.First, x.First)
		if x.Last.After(sum.Last) {
			sum.Last = x.Last
		}
	}
	return slices.SortedFunc(maps.Values(merged), func(a, b *flows.Fact) int { return cmp.Compare(b.Count, a.Count) })
}

func (j *judge) newFactCandidate(x *flows.Fact, kind flows.FindingKind) *candidate {
	c := &candidate{weight: float64(x.Count)}
	c.Finding = flows.Finding{Account: x.Account, Kind: kind, Client: x.Client, Subject: x.Subject, Stream: x.Stream, Consumer: x.Consumer, Since: x.First}
	a := j.accounts[x.Account]
	if g := a.byKey[consumerThing(x.Account, x.Stream, x.Consumer)]; g != nil {
		c.Flow = g.newCandidate(kind, anyMessage).Flow
	}
	return c
}

func nameInFlows(x *flows.Fact) string { return flows.FoldName(cmp.Or(x.Client, x.User)) }

func nameClient(x *flows.Fact) string {
	switch {
	case x.Client == "" && x.User == "":
		return "a client"
	case x.User == "" || x.User == x.Client:
		return summary.Name(x.Client)
	case x.Client == "":
		return "the user " + summary.Name(x.User)
	}
	return fmt.Sprintf("%s (user %s)", summary.Name(x.Client), summary.Name(x.User))
}

func nameConsumer(x *flows.Fact) string {
	return summary.Name(x.Stream) + " > " + summary.Name(x.Consumer)
}

func countMessages(n uint64) string { return wording.CountThousands(n, "message") }

func countTimes(n uint64) string {
	if n == 1 {
		return "once"
	}
	return wording.Thousands(n) + " times"
}

func describeRefusedMessages(a *account, x *flows.Fact, c *candidate) {
	publishers := a.listPublishers(x.Stream)
	c.Text = fmt.Sprintf("%s is at a limit, and has refused %s", summary.Name(x.Stream), countMessages(x.Count))
	if len(publishers) > 0 {
		c.Text += " from " + listNames(func(c *flows.Counts) flows.Ratio { return flows.NewRatio(c.Errors+c.Dropped, 0) }, publishers...)
	}
	if x.Text != "" {
		c.Text += ": " + wording.Escape(x.Text)
	}
	c.Text += "."
	c.Remedy = cmp.Or(wording.Escape(x.Remedy), "Raise the limit of the stream, the account or the server.")
	c.explains = slices.Concat(thingsOf(publishers...), clientsOf(a.listWorkers(x.Stream)), []thing{streamThing(a.name, roleIntake, x.Stream)})
}

func describeRefusedRequests(_ *account, x *flows.Fact, c *candidate) {
	c.Text = fmt.Sprintf("A limit has refused %s from %s for %s: %s.",
		wording.CountThousands(x.Count, "request"), nameClient(x), summary.Name(x.Stream), wording.Escape(x.Detail))
	c.Remedy, c.culprit = "Delete what is no longer needed, or raise the limit of the stream, the account or the server.", x.Detail
}

func describeRefusedClients(a *account, x *flows.Fact, c *candidate) {
	switch {
	case x.Account == "":
		limit := cmp.Or(wording.Text(x.Detail), "max_connections")
		c.Server = x.Server
		c.Text = fmt.Sprintf("The server %s is at its limit %s, and has refused %s.", summary.Name(x.Server), limit, wording.CountThousands(x.Count, "client"))
		c.Remedy = "Raise " + limit + ", or look for a client that opens too many connections."
	case x.Detail == flows.DetailLeafnodes:
		c.Text = fmt.Sprintf("The account is at its limit of leafnodes, and has refused one %s.", countTimes(x.Count))
		c.Remedy, c.culprit = "Raise the account's max_leafnodes (leaf in its JWT).", x.Detail
	default:
		c.Text = fmt.Sprintf("The account is at its limit of connections, and has refused %s %s.", nameClient(x), countTimes(x.Count))
		c.Remedy, c.culprit = "Raise the account's max_connections (conn in its JWT), or close other connections.", "connections"
		c.explains = a.listWorkOf(nameInFlows(x), flows.Receive, flows.Consume)
	}
}

func describeRefusedSubscription(a *account, x *flows.Fact, c *candidate) {
	target := "a subscription"
	if x.Subject != "" {
		target += " to " + wording.Text(x.Subject)
	}
	c.Text = fmt.Sprintf("The permissions of %s have denied it %s.", nameClient(x), target)
	c.Remedy = "Allow the subject in the subscribe permissions of its user, and then restart the client."
	if x.Kind == flows.FactMaxSubscribe {
		c.Text = fmt.Sprintf("%s is at its limit of subscriptions, and was refused %s.", nameClient(x), target)
		c.Remedy = "Raise max_subscriptions of the user, the account or the server, and then restart the client."
	}
	c.culprit = nameClient(x)
	c.explains = append(thingsOf(a.listGroups(flows.Send, x.Subject)...), clientThing(a.name, nameInFlows(x)))
	if strings.HasPrefix(x.Subject, "_INBOX") { // it gets no response
		c.explains = a.listWorkOf(nameInFlows(x), flows.Send)
	}
}

func describeDeniedPublish(a *account, x *flows.Fact, c *candidate) {
	c.Text = fmt.Sprintf("The permissions of %s have denied %s", nameClient(x), countMessages(x.Count))
	c.Remedy, c.culprit = "Allow the subject in the publish permissions of its user.", nameClient(x)
	c.explains = thingsOf(a.listGroups(flows.Send, x.Subject)...)
	switch {
	case x.Detail == flows.DetailResponse:
		c.Text = fmt.Sprintf("The permissions of %s have denied %s of its responses", nameClient(x), wording.Thousands(x.Count))
		c.Remedy = "Give its user allow_responses, or allow the reply subjects in its publish permissions."
		c.explains = a.listWorkOf(nameInFlows(x), flows.Receive)
	case x.Consumer != "":
		c.Text += " to " + nameConsumer(x)
		c.Remedy = "Allow its user to publish the acknowledgements ($JS.ACK) and the pulls ($JS.API.CONSUMER.MSG.NEXT) of that consumer."
		c.about = []thing{streamThing(a.name, roleAcks, x.Stream)}
		c.explains = []thing{consumerThing(a.name, x.Stream, x.Consumer), streamThing(a.name, roleReaders, x.Stream)}
	case x.Subject != "":
		c.Text += " on " + wording.Text(x.Subject)
		c.explains = append(c.explains, a.listDownstream(x.Subject)...)
	}
	c.Text += "."
}

func describeMaxPayload(a *account, x *flows.Fact, c *candidate) {
	c.Text = fmt.Sprintf("%s has sent a message larger than max_payload %s, and was closed for it.", nameClient(x), countTimes(x.Count))
	c.Remedy = "Make its messages smaller, or raise max_payload of the server, the account or the user."
	c.explains = a.listWorkOf(nameInFlows(x), flows.Receive, flows.Consume)
}

func describeLinkLimit(a *account, x *flows.Fact, c *candidate) {
	c.Text = fmt.Sprintf("The max_payload or max_control_line of another server has kept out %s on %s.",
		countMessages(x.Count), cmp.Or(wording.Text(x.Subject), "a subject"))
	c.Remedy, c.culprit = drops.LinkLimit.Remedy(), "link"
	c.explains = thingsOf(a.listGroups(flows.Send, x.Subject)...)
}

func describeSlowConsumer(a *account, x *flows.Fact, c *candidate) {
	c.Text = fmt.Sprintf("%s was closed %s as a slow consumer, and has lost the messages that were on their way.", nameClient(x), countTimes(x.Count))
	c.Remedy = "Make it read faster, share its work in a queue group, or raise max_pending and write_deadline."
	c.explains = a.listWorkOf(nameInFlows(x), flows.Receive, flows.Consume)
}

func describeFailedLogins(_ *account, x *flows.Fact, c *candidate) {
	c.Text = fmt.Sprintf("%s of %s were refused.", wording.CountThousands(x.Count, "login"), nameClient(x))
	if x.Detail == flows.DetailCertificate {
		c.Text = fmt.Sprintf("%s of clients have failed because of a certificate.", wording.CountThousands(x.Count, "TLS handshake"))
	}
	c.Remedy = "Check its credentials. The log of " + summary.Name(x.Server) + " has the reason and the client's address."
}

func describeTakeovers(a *account, x *flows.Fact, c *candidate) {
	c.Text = fmt.Sprintf("MQTT devices with the same id %s have taken it from each other %s.", summary.Name(x.Client), countTimes(x.Count))
	c.Remedy = "Give each device a client id of its own."
	c.explains = a.listWorkOf(nameInFlows(x), flows.Send, flows.Receive)
}

func describeMissingConsumer(a *account, x *flows.Fact, c *candidate) {
	c.Text = fmt.Sprintf("%s pulls from %s, which does not exist.", nameClient(x), nameConsumer(x))
	c.Remedy = wording.Escape("Create the consumer, or correct its name. midge explain --stream " + shell.Quote(x.Stream) + " lists the others.")
	c.about = append(serverThings(a.name, roleReach), streamThing(a.name, roleReaders, x.Stream))
	c.explains = []thing{consumerThing(a.name, x.Stream, x.Consumer), clientThing(a.name, nameInFlows(x))}
	c.culprit = nameConsumer(x)
}

func describeMissingServer(a *account, x *flows.Fact, c *candidate) {
	c.Server = x.Server
	c.Text = wording.Escape(x.Text)
	c.Remedy = cmp.Or(wording.Escape(x.Remedy), "Start it, or see in its log why it does not connect.")
	c.explains = []thing{{Account: a.name, Role: roleQuorum}}
	if !x.First.IsZero() {
		c.explains = append(c.explains, thing{Account: a.name, Role: roleReach})
	}
}

// describeReturnedServer takes in the symptoms that the period still has.
func describeReturnedServer(a *account, _ *flows.Fact, c *candidate) {
	c.isOver, c.explains = true, []thing{{Account: a.name, Role: roleAftermath}}
}

func describeNoLeader(a *account, x *flows.Fact, c *candidate) {
	c.Text = fmt.Sprintf("%s stores nothing: %s", summary.Name(x.Stream), cmp.Or(wording.Escape(x.Text), "it has no leader."))
	c.Remedy = wording.Escape(x.Remedy)
	if x.Detail == flows.DetailMissingServers {
		c.about = serverThings(a.name, roleQuorum)
	}
	c.explains = slices.Concat(thingsOf(a.listPublishers(x.Stream)...), thingsOf(a.listWorkers(x.Stream)...))
	c.explains = append(c.explains, streamThing(a.name, roleReaders, x.Stream))
}

func describeCopy(a *account, x *flows.Fact, c *candidate) {
	c.Text = fmt.Sprintf("%s does not get all of its origin: %s", summary.Name(x.Stream), cmp.Or(wording.Escape(x.Text), "a mirror or source is held up."))
	c.Remedy = wording.Escape(x.Remedy)
	c.about = []thing{streamThing(a.name, roleIntake, x.Stream)}
	c.explains = clientsOf(a.listWorkers(x.Stream))
}
