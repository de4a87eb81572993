package server

// reloadJetStreamCapacity applies the reloaded storage limits and server tags to JetStream. A limit that is not
// configured keeps its current value, normally the default that was computed at startup. [C-18]
func (s *Server) reloadJetStreamCapacity(next *Options) {
	e := s.jetstream.Load()
	if e == nil {
		return
	}
	c := e.Capacity()
	if next.JetStreamMaxMemory > 0 {
		c.MaxMemory = next.JetStreamMaxMemory
	}
	if next.JetStreamMaxStore > 0 {
		c.MaxStore = next.JetStreamMaxStore
	}
	c.Tags = next.Tags
	e.SetCapacity(c)
}
