package explain

// This file chooses the remedy for a message that is not delivered. Where the drop ledger has one, it is that. [I-1]

import (
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/drops"
)

const (
	reservedRemedy  = "Publish to another subject."
	isolationRemedy = "Turn that option off if the leafnodes are meant to reach each other, or connect the subscriber to the hub."
	ownRemoteRemedy = "Give that server a leafnode remote of its own, or connect the publisher and the subscriber to servers that are linked directly."
	importRemedy    = "Import the service in the publisher's account. If the export lists accounts, add that one."
)

// usualReasons has the drop reason of each rule, for obstacles without a remedy of their own.
var usualReasons = map[Rule]drops.Reason{
	ByLimit: drops.MaxPayload, ByMapping: drops.Mapping, ByPermission: drops.PublishDenied, ByDomain: drops.JetStreamDomain,
	ByLeader: drops.StreamNoLeader, ByInterest: drops.NoInterest,
}

// chooseRemedy returns what to do about the obstacle to a message on subj, or "".
func (o *Obstacle) chooseRemedy(subj string) string {
	switch reason, isUsual := usualReasons[o.Rule]; {
	case o.Remedy != "":
		return o.Remedy
	case o.Rule == ByInterest && o.Text != NobodySubscribes: // the subscriber is known
	case isUsual:
		return drops.Remedy(reason.String(), &drops.Record{Subject: subj})
	case o.Rule == ByLink:
		return drops.LinkRuleRemedy
	case o.Rule == ByImport:
		return importRemedy
	case o.Rule == ByStream:
		return chooseStreamRemedy(o.Text)
	}
	return ""
}

// chooseStreamRemedy goes by the text, because that is all that a trace has of a stream's error.
func chooseStreamRemedy(text string) string {
	_, streamErr, isRefused := strings.Cut(text, streamRefuses)
	isLimit := strings.Contains(streamErr, "exceed") || strings.HasPrefix(streamErr, "insufficient")
	switch {
	case strings.HasPrefix(streamErr, "message size exceeds"):
		return drops.TooLargeRemedy
	case isLimit:
		return drops.Remedy(drops.StreamLimits.String(), &drops.Record{Detail: streamErr})
	case isRefused:
		return drops.StreamRefused.Remedy()
	case strings.HasSuffix(text, drops.Explain(drops.StreamNoInterest.String())):
		return drops.StreamNoInterest.Remedy()
	}
	return ""
}
