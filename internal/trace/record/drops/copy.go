package drops

import (
	"cmp"
	"slices"
)

// Each replica of a stream keeps a copy of the leader's records of a message's end, so that they outlast its server. A
// copy names that server, and is counted nowhere. [I-32]

// NewCopy returns the record x of an account, as a server passes it to other replicas.
func NewCopy(r Reason, x Record, account, server string) Entry {
	x.prepare(account)
	return Entry{Reason: r.String(), Record: x, Server: server}
}

// KeepCopy adds the result of NewCopy, unless its message has been erased since.
func (h *History) KeepCopy(account string, e Entry) {
	if x := (&Item{Account: account, Entry: e}); x.isCopy() && !h.IsForgotten(x) {
		h.add(x)
	}
}

func (x *Item) isCopy() bool { return x.Server != "" }

// RemoveCopies keeps one of the entries that are copies of each other.
func RemoveCopies(list []Entry) []Entry {
	type key struct {
		nanos                                int64
		seq                                  uint64
		server, reason, stream, consumer, id string
	}
	seen := make(map[key]bool)
	return slices.DeleteFunc(list, func(e Entry) bool {
		k := key{e.Time.UnixNano(), cmp.Or(e.OriginSeq, e.Seq), e.Server, e.Reason, e.Stream, e.Consumer, e.ID}
		isRepeated := seen[k]
		seen[k] = e.mayHaveCopies()
		return isRepeated
	})
}

// mayHaveCopies reports whether e is of a kind that replicas keep. Others may be equal and yet about two messages.
func (e *Entry) mayHaveCopies() bool {
	isEndInStream := e.Seq != 0 && e.From == nil && e.StoredSubject == ""
	return isEndInStream || e.OriginSeq != 0 || e.Reason == BatchAbandoned.String() || e.isSummary()
}
