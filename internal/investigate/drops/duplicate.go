package drops

// The values of Record.Detail for a Duplicate, which say how it compares with the original. Headers are not compared,
// because a retry may have another traceparent. Other servers and stored histories have these texts too, so they must
// not change.
const (
	DuplicateSame         = "it has the subject and payload of the original"
	DuplicateOtherSubject = "its subject differs from the original's"
	DuplicateOtherPayload = "its payload differs from the original's"
	DuplicateOriginalGone = "it was not compared with the original, which is gone"
	DuplicateUnreadable   = "it was not compared with the original, which could not be read"
	DuplicateNotCompared  = "it was not compared with the original, because too many duplicates came"
)

// IsOtherMessage reports whether x is a duplicate that is known to be no retry: it shares only its id with the
// original, and is lost.
func (x *Record) IsOtherMessage() bool {
	return x.Detail == DuplicateOtherSubject || x.Detail == DuplicateOtherPayload
}
