package mqtt

// This file stores session state that is kept outside the record. It is cut into parts, which are stored next to the
// session's unreleased messages of QoS 2, so that they are removed with the session.

import "errors"

const (
	maxPartBytes = 256 << 10
	maxParts     = 1 << 16 // of one overflow or log
)

var errTooManyParts = errors.New("they need too many parts")

// storeParts stores each part under a subject that has not been used before, and returns their stream sequences. After
// an error, it deletes them again.
func (s *session) storeParts(parts [][]byte, subjectOf func(i int) string) ([]uint64, error) {
	a, seqs := s.account, make([]uint64, len(parts))
	err := a.server.runInParallel(len(parts), func(i int) error {
		r, err := a.roundTripWithRetry(request{
			stream: a.qos2in, subject: []byte(subjectOf(i)), header: append(a.newSessionHeaderBlock(), crlf...),
			payload: parts[i], deadline: a.requestDeadline(), isWrite: true,
		})
		seqs[i] = r.Seq
		if isSubjectFull(err) {
			return nil // an earlier attempt has stored it
		}
		return err
	})
	if err != nil {
		a.deleteParts(seqs)
	}
	return seqs, err
}

// loadParts returns n parts and their stream sequences. The sequence of a missing part is 0.
func (s *session) loadParts(n int, subjectOf func(i int) string) (parts [][]byte, seqs []uint64, err error) {
	a := s.account
	parts, seqs = make([][]byte, n), make([]uint64, n)
	err = a.server.runInParallel(n, func(i int) error {
		m, err := a.qos2in.loadMsg(a.requestDeadline(), object{"last_by_subj": subjectOf(i)})
		if m != nil {
			parts[i], seqs[i] = m.Payload, m.Seq
		}
		return err
	})
	return parts, seqs, err
}

// deleteParts deletes parts without waiting. Those that stay are removed with their session.
func (a *account) deleteParts(seqs []uint64) {
	if len(seqs) == 0 {
		return
	}
	a.server.deps.Broker.Go("mqtt parts", func() {
		for _, seq := range seqs {
			if seq != 0 && a.qos2in.deleteMsg(a.requestDeadline(), seq) != nil {
				return
			}
		}
	})
}
