package journal

import "fmt"

// MakeVolatile keeps the log's entries in memory only, and removes those that it has from the files. The next Open
// finds an empty log, whose state is what restartState has returned for the last state that was written. Only the
// methods that require a sync write one.
func (l *Log) MakeVolatile(restartState func(state []byte) []byte) error {
	if l.IsVolatile() {
		l.restartState = restartState
		return nil
	}
	for _, r := range l.records {
		entries, err := l.journal.readEntries(r)
		if err != nil {
			return fmt.Errorf("log %s: %w", l.name, err)
		}
		r.entries = entries
	}
	for _, r := range l.records {
		l.journal.uncacheRecord(r)
		r.isVolatile = true
	}
	if l.LastPosition().Index > 0 {
		l.stageErasureSweep()
	}
	l.restartState = restartState
	return nil
}

// IsVolatile reports whether MakeVolatile has been called since the journal was opened.
func (l *Log) IsVolatile() bool { return l.restartState != nil }

// DropVolatile leaves of a volatile log what the next Open would find.
func (l *Log) DropVolatile() error { return l.Reset(LogPosition{}, l.restartState(l.state)) }

// stageRestartState makes the next batch replace all records of a volatile log with one that has only a state.
func (j *Journal) stageRestartState(l *Log) {
	b := &j.nextBatch
	b.purges = append(b.purges, purgeRequest{log: l.name, writeIndex: len(b.writes)})
	b.writes = append(b.writes, stagedWrite{log: l.name, content: recordContent{reset: true, state: l.restartState(l.state)}})
	b.sync = true
}
