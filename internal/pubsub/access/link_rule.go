package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// LinkOption is a setting that restricts the messages on a link.
type LinkOption uint8

// The settings that restrict a link.
const (
	DenyExports       LinkOption = iota // of a leafnode remote
	DenyImports                         // of a leafnode remote
	LeafnodePublish                     // the publish permission of the user that a leafnode connects as
	LeafnodeSubscribe                   // the subscribe permission of that user
	ClusterExport                       // of the cluster block
	ClusterImport                       // of the cluster block
	JetStreamDomain                     // no option, but the border between two JetStream domains [L-23]
)

var linkOptionNames = [...]string{
	DenyExports:       "deny_exports of the leafnode remote",
	DenyImports:       "deny_imports of the leafnode remote",
	LeafnodePublish:   "the publish permission of the leafnode's user",
	LeafnodeSubscribe: "the subscribe permission of the leafnode's user",
	ClusterExport:     "the export permission of the cluster",
	ClusterImport:     "the import permission of the cluster",
	JetStreamDomain:   "the border of the JetStream domain",
}

// String returns the setting as the subject of a sentence.
func (o LinkOption) String() string { return linkOptionNames[o] }

// LinkRule is what one setting contributes to the permissions of a link. A link enforces compiled Permissions, which no
// longer know where their entries came from. It keeps its rules to say why it does not carry a message. [I-1]
type LinkRule struct {
	Option      LinkOption
	IsPeers     bool // the setting is in the configuration of the server at the other end
	Allow, Deny []string

	// For JetStreamDomain: the domains of this server and of the other one, and whether they have JetStream.
	Domain, PeerDomain             string
	HasJetStream, PeerHasJetStream bool
}

// LinkRules are the rules of one link, for the messages that this server sends and for those that it receives. They are
// immutable.
type LinkRules struct{ Send, Receive []LinkRule }

// StaysInJetStreamDomain reports whether subj is one of the subjects of JetStream that name no domain, and that
// leafnode connections therefore do not carry. [L-23]
func StaysInJetStreamDomain(subj []byte) bool {
	return subject.HasPrefix(subj, "$JS.API.") || subject.HasPrefix(subj, "$KV.") || subject.HasPrefix(subj, "$OBJ.")
}

// FindDenyingRule returns the first of the rules that denies messages on subj, or nil.
func FindDenyingRule(rules []LinkRule, subj string) *LinkRule {
	for i := range rules {
		r := &rules[i]
		if r.DenyingEntry(subj, false) != "" || (len(r.Allow) > 0 && findEntry(r.Allow, subj, false) == "") {
			return r
		}
	}
	return nil
}

// DenyingEntry returns the entry of r.Deny that covers subj or the subject that it carries, or "". An entry that names
// a queue group counts only if withQueues is true.
func (r *LinkRule) DenyingEntry(subj string, withQueues bool) string {
	if e := findEntry(r.Deny, subj, withQueues); e != "" || r.Option == JetStreamDomain {
		return e
	}
	if carried, _ := reserved.Carried([]byte(subj)); carried != nil {
		return findEntry(r.Deny, string(carried), withQueues)
	}
	return ""
}

func findEntry(entries []string, subj string, withQueues bool) string {
	i := slices.IndexFunc(entries, func(e string) bool {
		pattern, _, hasQueue := strings.Cut(e, " ")
		return (withQueues || !hasQueue) && subject.Matches(subj, pattern)
	})
	if i < 0 {
		return ""
	}
	return entries[i]
}

// HidesSubscription reports whether a permission of a cluster keeps a subscription from being announced on routes. An
// allow list hides every subscription that is wider than its entries.
func (r *LinkRule) HidesSubscription(pattern string) bool {
	p, err := NewPermissions(Rules{SubscribeAllow: r.Allow, SubscribeDeny: r.Deny})
	return err == nil && !p.MaySubscribe(pattern, "")
}

// Describe says why r stops a message on subj. It names no server, user or entry, so the message's account may read it.
func (r *LinkRule) Describe(subj string) string {
	if r.Option != JetStreamDomain {
		return r.Option.String() + " denies the subject"
	}
	switch {
	case r.Domain != "" && strings.HasPrefix(subj, "$JS."+r.Domain+".API."):
		return fmt.Sprintf("requests to the JetStream domain %q stay in that domain", r.Domain)
	case r.PeerDomain == "":
		return "a request crosses a leafnode connection only if it names a JetStream domain: " +
			"set jetstream { domain: NAME } where the streams are, and give the client that domain (--js-domain NAME)"
	case r.PeerDomain == r.Domain:
		return fmt.Sprintf("both ends of the leafnode connection are in the JetStream domain %q, whose requests cross only a "+
			"connection of the system account: add one, or give each end its own domain", r.Domain)
	}
	return fmt.Sprintf("the JetStream domain %q is behind the leafnode connection, and the subject does not name it: "+
		"give the client that domain (--js-domain %[1]s, API prefix $JS.%[1]s.API)", r.PeerDomain)
}
