package drops

import "fmt"

// Renaming is what a mapping has done to a message. It is empty for a reader who may not see the original subject.
// Copies of a record share it, so it is never changed. [I-3]
type Renaming struct {
	Subject string `json:"subject,omitempty"` // the subject before the mapping
	Source  string `json:"source,omitempty"`  // the mapping's source, which may have wildcards
	Weight  int    `json:"weight,omitempty"`  // the percentage of the messages that get the same subject; 0 if it is not known
}

// truncate returns a copy of r with shortened subjects. r may be nil.
func (r *Renaming) truncate(maxBytes int) *Renaming {
	if r == nil {
		return nil
	}
	return &Renaming{Subject: truncate(r.Subject, maxBytes), Source: truncate(r.Source, maxBytes), Weight: r.Weight}
}

// OriginalSubject returns the subject that the message had before a mapping, or "".
func (x *Record) OriginalSubject() string {
	if x.Mapping == nil {
		return ""
	}
	return x.Mapping.Subject
}

// DescribeRenaming says how the message has come by its subject, or returns "" if it was published with it.
func (x *Record) DescribeRenaming() string {
	var text string
	switch r := x.Mapping; {
	case r == nil && x.Imported:
		return "a service import has brought it from another account, where it may have had another subject"
	case r == nil:
		return ""
	case r.Subject == "":
		text = "a mapping has given it this subject"
	case r.Weight > 0 && r.Weight < 100:
		text = fmt.Sprintf("it was sent to %q, and the mapping of %q gives %d %% of the messages this subject", r.Subject, r.Source, r.Weight)
	default:
		text = fmt.Sprintf("it was sent to %q, and the mapping of %q has given it this subject", r.Subject, r.Source)
	}
	if x.Imported {
		return "a service import has brought it from another account; here " + text
	}
	return text
}
