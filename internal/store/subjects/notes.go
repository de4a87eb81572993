package subjects

// SetNote attaches a value to the only message of a subject. It takes 4 bytes for each subject, but only in a table
// that has notes.
func (t *Table) SetNote(id ID, note uint32) {
	if missing := t.Len() - len(t.notes); missing > 0 {
		t.notes = append(t.notes, make([]uint32, missing)...)
	}
	t.notes[id] = note
}

// Note returns the value that was attached to the only message of a subject, or 0. Compact drops all notes.
func (t *Table) Note(id ID) uint32 {
	if int(id) >= len(t.notes) {
		return 0
	}
	return t.notes[id]
}

// dropNote forgets the note of a subject, whose messages have changed.
func (t *Table) dropNote(id ID) {
	if int(id) < len(t.notes) {
		t.notes[id] = 0
	}
}
