package catchup

import (
	"errors"
	"fmt"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

var (
	errAnswer = errors.New("malformed state of a stream")
	errAhead  = errors.New("this copy has messages that the other one does not know")
)

// Target brings a copy up to date with the answers of a [Source]. Its zero value is ready.
// The store's writer uses it.
type Target struct {
	asked  question
	answer []byte // the pieces so far
	next   uint64 // the stream's next sequence once the copy is complete
}

// Install takes a part of another copy's state as of an index. It returns what to ask for next, or
// nil once the copy has reached that index. seen is called with each message received. It does the
// work of quorum.Machine's Install.
func (t *Target) Install(into *file.Store, index uint64, part []byte, first bool, seen func(m *store.Record)) (ask []byte, err error) {
	if first {
		*t = Target{}
	}
	if len(part) < 2 || phase(part[0]) != t.asked.phase || part[1] > 1 {
		return nil, errAnswer
	}
	t.answer = append(t.answer, part[2:]...)
	if len(t.answer) > maxAnswerBytes {
		return nil, errAnswer
	}
	if part[1] == 1 {
		t.asked.offset = uint64(len(t.answer))
		return t.asked.encode(), nil
	}
	v := store.Varints{Rest: t.answer}
	next := v.Uint()
	if v.Bad {
		return nil, errAnswer
	}
	t.answer = nil
	done, err := t.applyAnswer(into, index, next, v.Rest, seen)
	if err != nil || done {
		return nil, err
	}
	return t.asked.encode(), nil
}

// ExpectsMessages reports whether the next part has messages.
func (t *Target) ExpectsMessages() bool { return t.asked.phase == messages }

// maxAnswerBytes is more than the largest message takes, or the state of 100,000 consumers.
const maxAnswerBytes = 2 * store.MaxRecordBytes

// applyAnswer applies an answer to the store, and sets the next question.
func (t *Target) applyAnswer(into *file.Store, index, next uint64, data []byte, seen func(m *store.Record)) (done bool, err error) {
	switch t.asked.phase {
	case begin:
		t.next = next
		have := into.State().LastSeq + 1
		if have > next {
			return false, fmt.Errorf("%w: it has %d, the other one %d", errAhead, have-1, next-1)
		}
		t.asked = question{phase: gone, from: 1, below: have}
		return false, nil
	case gone:
		if err := into.RemoveGone(data); err != nil {
			return false, err
		}
		if t.asked = (question{phase: gone, from: next, below: t.asked.below}); next >= t.asked.below {
			t.asked = question{phase: messages, from: t.asked.below}
		}
	case messages:
		if next <= t.asked.from && next < t.next {
			return false, errAnswer
		}
		if err := into.Redo(0, data, seen); err != nil {
			return false, err
		}
		t.asked = question{phase: messages, from: next}
	case end:
		return true, into.Redo(index, data, seen)
	}
	if t.asked.phase == messages && t.asked.from >= t.next {
		t.asked = question{phase: end}
	}
	return false, nil
}
