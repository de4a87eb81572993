package diagnosis

import "strings"

// minRandomTokenBytes is the length from which a token of an inbox is taken for its random part.
const minRandomTokenBytes = 16

// hiddenSubjects stands in a text for subjects or filters that the asker may not see.
const hiddenSubjects = "(not shown)"

// listSubjects names subjects or filters, if the asker may see them. Texts get them in no other way. [I-3]
func (f *Facts) listSubjects(subjects ...string) string {
	if f.HidesSubjects {
		f.hasHidden = true
		return hiddenSubjects
	}
	return listSome(subjects)
}

// describeInbox returns a space and a parenthesis with the prefix of the unreachable inbox, or "". Permissions need
// only the prefix, and the rest is the client's secret. [I-3]
func (f *Facts) describeInbox() string {
	if f.UnreachableInbox == "" {
		return ""
	}
	if f.HidesSubjects {
		f.hasHidden = true
		return ""
	}
	tokens := strings.Split(f.UnreachableInbox, ".")
	for i := 1; i < len(tokens); i++ {
		if i == len(tokens)-1 || len(tokens[i]) >= minRandomTokenBytes {
			tokens = append(tokens[:i], ">")
			break
		}
	}
	return parenthesize(f.listSubjects(strings.Join(tokens, ".")))
}
