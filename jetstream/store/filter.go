package store

import "slices"

// Filter is a set of subject filters that is used for many reads, for example by a consumer. A store looks up the
// matching subjects once, and caches them in the Filter along with the current read position. A Filter without subjects
// matches every message. A Filter must be used by only one goroutine and with only one stream.
type Filter struct {
	subjects []string

	// Cache is where a store keeps the matching subjects and its read position between reads. Only the store may use
	// it.
	Cache any
}

// NewFilter returns a Filter for the given subjects, which must be valid and may contain wildcards.
func NewFilter(subjects ...string) *Filter {
	return &Filter{subjects: slices.Clone(subjects)}
}

// Subjects returns the filter subjects. The caller must not modify the slice.
func (f *Filter) Subjects() []string {
	if f == nil {
		return nil
	}
	return f.subjects
}
