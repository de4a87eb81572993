package diagnosis

// This file says why a mirror or source gets nothing from its origin. [I-11]

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/jetstream/api"
)

// Reach is what has become of the latest request to an origin.
type Reach uint8

// The values of Reach.
const (
	ReachUnknown      Reach = iota // it was answered, or may still be
	ReachNoResponders              // it had no subscriber
	ReachUnanswered                // it had one, but no response came in time
)

// Way is what the leader's server knows about the way to an external origin.
type Way struct {
	ImportsAPI, ImportsDeliveries bool
	// The rest is zero if a tracing domain hides it. [I-3]
	ShowsLinks    bool
	HasLeafnodes  bool
	LinkedDomains []string // the JetStream domains to which links lead
	HidingRule    string   // a sentence about a link's setting that denies the request
}

// APIPrefix returns the prefix of the origin's API, or "" if it is that of the stream itself.
func (f *SourceFacts) APIPrefix() string {
	if f.External == nil {
		return ""
	}
	return f.External.APIPrefix
}

// DeliverPrefix returns the beginning of the subject to which the origin delivers.
func (f *SourceFacts) DeliverPrefix() string {
	if f.External != nil && f.External.DeliverPrefix != "" {
		return f.External.DeliverPrefix
	}
	return choose(f.IsMirror, "$JS.M", "$JS.S")
}

// originDomain returns the JetStream domain that the API prefix names, or "".
func (f *SourceFacts) originDomain() string {
	if t := strings.Split(f.APIPrefix(), "."); len(t) == 3 && t[0] == "$JS" && t[2] == "API" {
		return t[1]
	}
	return ""
}

// isOutOfReach reports whether the latest request has shown that the origin cannot be asked. A request for a consumer
// that the configuration names also gets no response if only that consumer is missing.
func (f *SourceFacts) isOutOfReach() bool {
	hasOwnConsumer := f.Config == nil || f.Config.Consumer == nil
	if f.Reach == ReachNoResponders {
		return f.APIPrefix() != "" && (hasOwnConsumer || !f.Way.ImportsAPI)
	}
	return f.Reach == ReachUnanswered && hasOwnConsumer && (f.Error != nil || f.Active < 0)
}

// describeOriginAPI returns a parenthesis that says where the origin is looked for.
func describeOriginAPI(f *SourceFacts) string {
	if prefix := f.APIPrefix(); prefix != "" {
		return "(asked at " + plain(prefix) + ")"
	}
	return "(asked in this account and domain)"
}

// describeSilence is for an origin that does not respond.
func describeSilence(f *SourceFacts) (cause api.Cause, text, remedy string) {
	text = "its origin has not answered " + describeOriginAPI(f) + "."
	if f.Active >= 0 {
		text = fmt.Sprintf("its origin has been silent for %s %s.", wording.Duration(f.Active), describeOriginAPI(f))
	}
	prefix := plain(f.APIPrefix())
	switch {
	case prefix == "":
		return api.CauseNoLeader, text, checkOriginLeader(f)
	case f.Reach == ReachNoResponders:
		why, remedy := describeMissingAPI(f)
		return api.CauseDeliveryLost, text + " The requests reach nobody." + why, remedy
	case f.Reach == ReachUnanswered:
		text += " The requests leave, but no response comes back."
	}
	return api.CauseNoLeader, text,
		fmt.Sprintf("Check the domain or API prefix in external, that the link to it is up, and that imports and permissions carry "+
			"%s.CONSUMER.> and the responses on $JSC.R.> back. To see whether the origin has a leader: %s", prefix, formatOriginCommand(f))
}

func checkOriginLeader(f *SourceFacts) string {
	return "Check that the origin has a leader: " + formatOriginCommand(f)
}

// formatOriginCommand returns the command that explains the origin.
func formatOriginCommand(f *SourceFacts) string {
	command := "midge explain --stream " + plain(f.Name)
	switch prefix, domain := f.APIPrefix(), f.originDomain(); {
	case domain != "":
		return command + " --js-domain " + plain(domain)
	case prefix != "":
		return command + " --js-api-prefix '" + plain(prefix) + "'"
	}
	return command
}

// describeMissingAPI returns a space and the sentences about why nobody listens on an external API, or "".
func describeMissingAPI(f *SourceFacts) (text, remedy string) {
	w := &f.Way
	domain := f.originDomain()
	requests := plain(f.APIPrefix()) + ".CONSUMER.>"
	change := choose(f.IsMirror, "create a second mirror with another external.api", "update the source with another external.api")
	switch {
	case w.ImportsAPI:
		return " The account imports that API, but nobody serves it in the exporting account.",
			"Check the subject of the import, that the exporting account has JetStream, and that any link to its servers is up."
	case w.HidingRule != "":
		return " But " + w.HidingRule + ".",
			"Let " + requests + " cross the link: see deny_exports and deny_imports of the leafnode remote, and the permissions of its user."
	case domain == "":
		return " The account has no service import for " + requests + " (the requests for a consumer).",
			"Export $JS.API.CONSUMER.> as a service in the origin's account and import it as " + requests + " here, or " + change + "."
	case slices.Contains(w.LinkedDomains, domain):
		return fmt.Sprintf(" A link leads to the JetStream domain %s, but does not carry these requests.", plain(domain)),
			"Allow " + requests + " in the permissions of the links on the way, and check that the account has JetStream in that domain."
	case len(w.LinkedDomains) > 0:
		other := choose(len(w.LinkedDomains) == 1, plain(w.LinkedDomains[0]), "DOMAIN")
		return fmt.Sprintf(" No link leads to a JetStream domain named %s, only to %s.", plain(domain), listSome(w.LinkedDomains)),
			fmt.Sprintf("If the origin is in %s, name that domain %s (jetstream { domain } of its servers), or %s ($JS.%s.API). "+
				"Otherwise bring up the leafnode connection to %[2]s.",
				choose(len(w.LinkedDomains) == 1, other, "one of those"), plain(domain), change, other)
	case w.ShowsLinks && !w.HasLeafnodes:
		return " The stream's server has no leafnode connection for this account, and no link leads to another JetStream domain.",
			fmt.Sprintf("Bring up the leafnode connection to the domain %s; the servers' logs say why it is down. If the origin is elsewhere, %s.",
				plain(domain), change)
	case w.ShowsLinks:
		text = " A leafnode connection is up, but offers no JetStream domain."
	}
	return text, fmt.Sprintf("Check that the origin's servers have the JetStream domain %s (jetstream { domain }), that the leafnode connection is up and "+
		"in the origin's account, and that it may carry %s there.", plain(domain), requests)
}

// replaceMirror is the remedy for a mirror whose origin has started over.
const replaceMirror = "Create a second mirror, and keep this one: it may have the only copy of the old messages."

// describeOriginError is for a mirror or source whose info has an error.
func describeOriginError(f *SourceFacts) (cause api.Cause, text, remedy string) {
	text = fmt.Sprintf("it gets no messages from its origin: %.200q %s.", f.Error.Description, describeOriginAPI(f))
	deliveries := plain(f.DeliverPrefix()) + ".>"
	switch is := func(err *api.Error) bool { return errors.Is(f.Error, err) }; {
	case is(api.ErrClusterNotAvail), is(api.ErrStreamOffline), is(api.ErrStreamOfflineReason):
		return api.CauseNoLeader, text, checkOriginLeader(f)
	case is(api.ErrStreamNotFound) && f.Active >= 0:
		text += " The origin was there " + wording.Duration(f.Active) + " ago."
		remedy = "If the origin was deleted, restore it or create it again." +
			choose(f.IsMirror, " A mirror cannot follow a stream whose sequences start over. "+replaceMirror, "")
	case is(api.ErrStreamNotFound):
		remedy = "Correct the origin's name, or create that stream. If it is in another domain or account, name its API in external."
	case is(api.ErrConsumerStreamIdentityMismatch):
		text += " The origin was created again, and its sequences are lower than the mirror's."
		remedy = replaceMirror + " This one skips the new messages up to its own last sequence."
	case is(api.ErrSourceConsumerFlowControlStalled):
		return api.CauseFlowControl, text, "Let $JS.FC.> reach the origin: import it as a service from the origin's account, and allow it on the links."
	case is(api.ErrConsumerNotFound):
		remedy = "Create the consumer that the configuration names on the origin, and check that imports, " +
			"permissions and links carry CONSUMER.RESET of its API."
	case !is(api.ErrMirrorConsumerSetupFailed) && !is(api.ErrSourceConsumerSetupFailed):
		remedy = "Remove the reason for that error at the origin. The request is repeated by itself."
	case f.Config == nil:
		// midge uses these two codes only if no delivery arrives. These facts are from stream info, so the server may
		// be a nats-server, which need not mean that.
		remedy = "Remove the reason for that error, and check that imports, permissions and links let " + deliveries + " come from the origin."
	case f.Way.ImportsAPI && !f.Way.ImportsDeliveries:
		text += " The account imports the origin's API, but has no stream import for " + deliveries + " (the deliveries)."
		remedy = "Export " + deliveries + " as a stream in the origin's account and import it here, or set external.deliver to a prefix that is imported."
	default:
		remedy = "Let " + deliveries +
			" come from the origin: see the stream export and import, deny_imports of the leafnode remote, and the permissions of its user."
	}
	return api.CauseDeliveryLost, text, remedy
}

// NoteSources returns the notes that tell a consumer why messages do not reach its stream. [I-15]
func NoteSources(sources []api.SourceSummary) (notes []api.Note) {
	sources = slices.DeleteFunc(slices.Clone(sources), func(s api.SourceSummary) bool { return s.IsWell() })
	for _, s := range sources[:min(len(sources), wording.MaxListed)] {
		name := choose(s.Kind == "mirror", "the stream is a mirror of ", "the stream has the source ") + plain(s.Origin)
		if s.Cause != api.CauseHealthy {
			notes = append(notes,
				api.Note{Kind: api.NoteStalled, Problem: true, Text: name + ", and that " + s.Kind + " is stalled: " + s.Text, Remedy: s.Remedy})
		}
		for _, n := range s.Notes {
			n.Text = name + ": " + n.Text
			notes = append(notes, n)
		}
	}
	if n := len(sources) - wording.MaxListed; n > 0 {
		notes = append(notes, api.Note{
			Kind: api.NoteStalled, Problem: true, Text: fmt.Sprintf("messages do not arrive from %s more of the stream's sources.", wording.Thousands(n)),
			Remedy: "To list them, leave out --consumer.",
		})
	}
	return notes
}
