package report

// Set collects the reports about one message, which arrive in any order. The zero value is empty.
type Set struct {
	Reports []*Report
	// Outstanding is the number of servers that are known to report, and have not yet.
	Outstanding int

	arrived map[string]bool // by hop id; false for a report that is expected
}

// Has reports whether the report with the given hop id has arrived.
func (s *Set) Has(hop string) bool { return s.arrived[hop] }

// Add adds the first report for its hop id.
func (s *Set) Add(r *Report) {
	s.Expect(r.Hop)
	s.arrived[r.Hop] = true
	s.Outstanding--
	s.Expect(r.Forwarded...)
	s.Reports = append(s.Reports, r)
}

// Expect records that the servers with the given hop ids will report.
func (s *Set) Expect(hops ...string) {
	if s.arrived == nil {
		s.arrived = make(map[string]bool)
	}
	for _, hop := range hops {
		if _, known := s.arrived[hop]; !known {
			s.arrived[hop] = false
			s.Outstanding++
		}
	}
}
