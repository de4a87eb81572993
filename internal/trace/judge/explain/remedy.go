package explain

// This file chooses the remedy for a message that is not delivered. Where the drop ledger has one, it is that. [I-1]

import (
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

const (
	reservedRemedy  = "Publish to another subject."
	isolationRemedy = "Turn that option off if the leafnodes are meant to reach each other, or connect the subscriber to the hub."
	ownRemoteRemedy = "Give that server a leafnode remote of its own, or connect the publisher and the subscriber to servers that are linked directly."
	importRemedy    = "Import the service in the publisher's account. If the export lists accounts, add that one."

	reusedExportRemedy = "Give the subject of that import an export of its own, or let the first import lead directly to the service."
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
	case o.Rule == ByInterest: // the subscriber is known
		return ""
	case isUsual:
		return drops.Remedy(reason.String(), &drops.Record{Subject: subj})
	case o.Rule == ByLink:
		return drops.LinkRuleRemedy
	case o.Rule == ByImport:
		return importRemedy
	}
	return ""
}

// describePermitting returns the changes that make a user's permission p allow subj. action is "publish" or
// "subscribe", queue is a subscriber's queue group or "", and needsEntry is set if only the entries of the allow list
// are allowed.
func describePermitting(userName, action string, p *conf.SubjectPermission, subj, queue string, needsEntry bool) string {
	covers := func(entry string) bool { return coversSubject(entry, subj, queue) }
	var changes []string
	// A deny entry overrides the allow list, so both may have to change.
	if denying := slices.DeleteFunc(slices.Clone(p.Deny), func(entry string) bool { return !covers(entry) }); len(denying) > 0 {
		changes = append(changes, "remove or narrow "+quoteSubjects(denying)+" in the deny list")
	}
	if needsEntry && !slices.ContainsFunc(p.Allow, covers) {
		changes = append(changes, fmt.Sprintf("add %q to the allow list", subj))
	}
	if len(changes) == 0 {
		return ""
	}
	return fmt.Sprintf("In the %s permissions of user %s, %s.", action, userName, strings.Join(changes, ", and "))
}

// suspect names the likely cause of an answer whose own reason says little, and makes the remedy that for this cause.
func (a *Answer) suspect(cause Step, remedy string) { a.LikelyCause, a.Remedy = &cause, remedy }
