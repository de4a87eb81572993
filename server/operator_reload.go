package server

// reloadAdmission applies the default_sentinel and the resolver_tls of a reload.
func (s *Server) reloadAdmission(next *Options) {
	o := s.operators
	if o == nil {
		return
	}
	o.manager.SetSentinel(next.DefaultSentinel)
	if o.manager.IsOpen() && o.url != nil {
		o.url.SetTLS(next.ResolverTLS)
	}
}
