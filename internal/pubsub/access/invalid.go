package access

import (
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// WithoutInvalidEntries returns rules that NewPermissions accepts. It is for rules that nobody has validated and that
// the server's operator cannot correct, such as those in a JWT. An entry with an invalid subject or queue name matches
// nothing. If an allow list has only such entries, everything is denied, because an empty list would allow all.
func (r Rules) WithoutInvalidEntries() Rules {
	valid := Rules{Responses: r.Responses}
	for _, e := range r.PublishAllow {
		if subject.Valid(e) && !strings.ContainsAny(e, " \t") {
			valid.PublishAllow = append(valid.PublishAllow, e)
		}
	}
	// A queue group means nothing for publishing. Such an entry allows nothing, but denies its subject.
	for _, e := range validEntries(r.PublishDeny) {
		subj, _, _ := strings.Cut(e, " ")
		valid.PublishDeny = append(valid.PublishDeny, subj)
	}
	valid.SubscribeAllow = validEntries(r.SubscribeAllow)
	valid.SubscribeDeny = validEntries(r.SubscribeDeny)
	if len(r.PublishAllow) > 0 && len(valid.PublishAllow) == 0 {
		valid.PublishDeny = append(valid.PublishDeny, ">")
	}
	if len(r.SubscribeAllow) > 0 && len(valid.SubscribeAllow) == 0 {
		valid.SubscribeDeny = append(valid.SubscribeDeny, ">")
	}
	return valid
}

// validEntries returns the entries that consist of a valid subject and at most one valid queue name. It separates
// them by one space.
func validEntries(entries []string) (valid []string) {
	for _, e := range entries {
		f := strings.Fields(e)
		if len(f) > 0 && len(f) <= 2 && subject.Valid(f[0]) && subject.Valid(f[len(f)-1]) {
			valid = append(valid, strings.Join(f, " "))
		}
	}
	return valid
}
