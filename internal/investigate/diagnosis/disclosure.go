package diagnosis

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
